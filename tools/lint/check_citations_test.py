#!/usr/bin/env python3
"""check_citations.py catches a page that is not in the tree, and leaves alone what is there or is no citation."""

import contextlib
import io
import pathlib
import sys
import tempfile
import unittest

import check_citations

TREE = {"README.md", "daemon/arc/README.md", "daemon/arc/DESIGN.md", "daemon/arc/arcs.h", "daemon/arc/raft/raft.h"}

# (path, text): caught.
BAD = [
    ("daemon/arc/arcs.h", "// The rules: replication.md 4.5."),
    ("daemon/arc/arcs.h", "// The rules: shared/DESIGN.md."),
    ("daemon/arc/raft/raft.h", "/// It may be lost (DESIGN.md)."),
    ("daemon/arc/README.md", "Why: [the design](docs/DESIGN.md#views)."),
    ("daemon/arc/README.md", "See https://example.org/DESIGN.md and `chord.md`."),
    ("daemon/arc/arc.proto", "// Keys: ../../FORMAT.md"),
    ("tests/run.sh", "# See tests/README.md"),
    ("tests/a.py", '"""Says why: ../../README.md"""'),
    ("tests/CMakeLists.txt", "# see ../docs.md"),
]

# (path, text): left alone.
GOOD = [
    ("daemon/arc/arcs.h", "// The rules: DESIGN.md, and README.md of this folder."),
    ("daemon/arc/raft/raft.h", "// ../DESIGN.md, daemon/arc/DESIGN.md's rules, README.md of the top."),
    ("daemon/arc/README.md", "[why](DESIGN.md#views), https://example.org/a/chord.md, file:///tmp/notes.md."),
    ("tests/run.sh", 'grep x "$root/NOTES.md" "$root"/NOTES.md "${root}/NOTES.md" "$(pwd)/NOTES.md"'),
    ("tests/a.py", 'readme = f"{folder}/NOTES.md"'),
    ("daemon/arc/arcs.h", "// *.md, a.mdx, a.md.in, cmd.mdb"),
]


class Citations(unittest.TestCase):
    def test_missing_page_is_caught(self):
        for path, text in BAD:
            with self.subTest(path=path, text=text):
                self.assertEqual([(2, "citation")],
                                 [found[:2] for found in check_citations.check_file(path, "\n" + text, TREE)])

    def test_good_is_left_alone(self):
        for path, text in GOOD:
            with self.subTest(path=path, text=text):
                self.assertEqual([], list(check_citations.check_file(path, text, TREE)))

    def test_links_need_their_file_and_heading(self):
        page = "packaging/manual/mount.md"
        others = {"README.md": "# Top", "packaging/manual/deploy.md": "# Deploy\n## The node's `node.toml`"}
        for link, is_good in [("deploy.md", True), ("deploy.md#the-nodes-nodetoml", True), ("#mount", True),
                              ("https://example.org/#a", True), ("deploy.md#node", False), ("#deploy", False),
                              ("page.png", False), ("README.md", False), ("../../README.md", False)]:
            with self.subTest(link=link):
                pages = others | {page: f"# Mount\nSee [this]({link})."}
                found = [one[:2] for one in check_citations.check_links(page, pages, set(pages))]
                self.assertEqual([] if is_good else [(2, "link")], found)

    def test_metric_must_be_in_the_manual(self):
        pages = {"packaging/manual/monitor.md": "| `chordfs_arcs_leaderless` |"}
        source = 'gauge("chordfs_arcs_leaderless");\ngauge("chordfs_arcs");'
        found = check_citations.check_listed("daemon/web/metrics.cc", source, pages)
        self.assertEqual([(2, "manual")], [one[:2] for one in found])

    def test_clause_must_be_in_the_manual(self):
        pages = {"packaging/manual/guarantees.md": "A call fails\nafter 60 s."}
        source = 'Clause kA{"a", "fails " "after 60 s"};\nClause kB{"b", "after 30 s"};'
        self.assertEqual([(2, "manual")], [one[:2] for one in check_citations.check_clauses(source, pages)])

    def test_planted_in_a_tree(self):
        with tempfile.TemporaryDirectory() as root:
            page, source = pathlib.Path(root, "DESIGN.md"), pathlib.Path(root, "a.cc")
            source.write_text("// Why: DESIGN.md\n", encoding="utf-8")
            for there in (False, True):
                if there:
                    page.write_text("Because.\n", encoding="utf-8")
                with contextlib.redirect_stdout(io.StringIO()) as printed:
                    self.assertEqual(0 if there else 1, check_citations.main(root))
                self.assertEqual(not there, "a.cc:1: citation: DESIGN.md" in printed.getvalue())


if __name__ == "__main__":
    sys.exit(unittest.main())
