#!/usr/bin/env python3
"""Every Markdown page that a comment, a message or another page names is in the tree.

    check_citations.py [ROOT]      every file that git tracks or would track below ROOT; exit 1 if a page is missing

A page is looked for from the folder of the file that names it, and from the top. Left alone are addresses (https://…) and
paths that a program puts together ("$root/…").
A Markdown link must lead to a file or a heading that exists, and a link of the manual must stay inside the manual, which is
installed alone. The manual must also name every metric and alert, and have the words that the swarm's oracle quotes.
Prints `file:line: citation: what to do`, one line each; check_citations_test.py tries the rule.
"""

import pathlib
import posixpath
import re
import sys

import check_includes

READ = (".h", ".cc", ".md", ".sh", ".py", ".proto", ".yml", "CMakeLists.txt")
NO_CITATION = re.compile(r"\b[a-z][a-z0-9+.-]*://[^\s<>\"'`)]*" r"|(\$\w+|[})\"'])/[\w./-]*")
PAGE = re.compile(r"[\w./-]*\w\.md\b(?![\w/-]|\.\w)")


LINK = re.compile(r"\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]*))?\)")
MANUAL = "packaging/manual/"
CLAUSES = "tools/sim/swarm/oracle/clauses.h"
# For each source of public names: how the source spells them, and the page that must list them.
LISTED = {
    "daemon/web/metrics.cc": (r'"(chordfs_\w+)"', "packaging/manual/monitor.md"),
    "packaging/monitoring/alerts.yml": (r"alert: (\w+)", "packaging/manual/monitor.md"),
}


def anchors_of(text):
    """The anchors that GitHub gives to the headings of a page."""
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in re.findall(r"(?m)^#+ (.*)$", text)}


def check_links(path, pages, paths):
    """What is wrong with the links of one page. `pages`: the text of each page of the tree."""
    for number, line in enumerate(pages[path].split("\n"), 1):
        for name, anchor in LINK.findall(line):
            target = posixpath.normpath(posixpath.join(posixpath.dirname(path), name)) if name else path
            if target not in paths:
                yield number, "link", f"{name}: no such file"
            elif path.startswith(MANUAL) and not target.startswith(MANUAL):
                yield number, "link", f"{name}: outside of the manual, so it is not installed"
            elif anchor and anchor not in anchors_of(pages.get(target, "")):
                yield number, "link", f"{name}#{anchor}: no such heading"


def check_listed(path, text, pages):
    """The public names in one source file that the manual lacks."""
    pattern, page = LISTED[path]
    for number, line in enumerate(text.split("\n"), 1):
        for name in re.findall(pattern, line):
            if f"`{name}`" not in pages.get(page, ""):
                yield number, "manual", f"{name}: describe it in {page}"


def check_clauses(text, pages):
    """The quotations of the oracle that the manual lacks."""
    manual = " ".join(" ".join(page.split()) for path, page in pages.items() if path.startswith(MANUAL))
    for clause in re.finditer(r'Clause \w+\{\s*"[^"]*",([^}]*)', text):
        if (words := "".join(re.findall(r'"([^"]*)"', clause[1]))) not in manual:
            yield text.count("\n", 0, clause.start()) + 1, "manual", f'"{words}": quote the manual as it is now'


def check_file(path, text, paths):
    """What is wrong with one file: (line, rule, what to do). `paths`: all files of the tree."""
    folder = posixpath.dirname(path)
    for number, line in enumerate(text.split("\n"), 1):
        for page in PAGE.findall(NO_CITATION.sub(" ", line)):
            places = {posixpath.normpath(posixpath.join(start, page)) for start in (folder, "")}
            if not places & paths:
                yield number, "citation", f"{page}: not in the tree; name a page by its path from here or from the top"


def main(root):
    paths = check_includes.files_below(root)
    # The self tests have to spell what is forbidden.
    read = [path for path in paths if path.endswith(READ) and not re.match(r"tools/lint/.*_test\.py", path)]
    known, wrong = set(paths), 0
    texts = {path: pathlib.Path(root, path).read_text(encoding="utf-8", errors="replace") for path in read}
    for path, text in texts.items():
        findings = list(check_file(path, text, known))
        if path.endswith(".md"):
            findings += check_links(path, texts, known)
        if path in LISTED:
            findings += check_listed(path, text, texts)
        if path == CLAUSES:
            findings += check_clauses(text, texts)
        for line, rule, why in findings:
            print(f"{path}:{line}: {rule}: {why}")
            wrong += 1
    print(f"check_citations: {len(read)} files, {wrong} findings")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1] if len(sys.argv) > 1 else pathlib.Path(__file__).resolve().parents[2]))
