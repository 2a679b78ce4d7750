#!/usr/bin/env python3
"""check_tidy.py tells new files from those that were moved, or split out of an old one, and says when it cannot."""

import contextlib
import io
import pathlib
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import check_tidy

OLD = "".join(f"  old_line_number({number});\n" for number in range(100))
NEW = "".join(f"  new_line_number({number});\n" for number in range(100))


def git(root, *arguments):
    subprocess.run(["git", "-C", root, "-c", "user.name=a", "-c", "user.email=a@b.c", *arguments],
                   check=True, capture_output=True)


class Tidy(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.chdir(self.folder))

    def write(self, path, text):
        pathlib.Path(path).write_text(text, encoding="utf-8")

    def test_new_moved_split_and_changed(self):
        git(".", "init", "-q")
        self.write("old.cc", OLD)
        self.write("changed.cc", OLD)
        git(".", "add", ".")
        git(".", "commit", "-q", "-m", "base")
        pathlib.Path("old.cc").rename("moved.cc")
        self.write("changed.cc", NEW)
        self.write("split.cc", "#include <map>\n" + OLD[:600] + NEW[:300])
        self.write("new.cc", NEW + OLD[:600])
        self.write("new.py", NEW)
        with mock.patch.object(check_tidy, "BASE", "HEAD"):
            self.assertEqual(["new.cc"], check_tidy.new_files())

    def test_sources_with_the_same_private_names_stay_apart(self):
        private = "namespace {\n%s\n}  // namespace\n"
        self.write("a.cc", private % "constexpr int kMost = 3;\nint count(int from) {\n  return from;\n}")
        self.write("b.cc", private % "constexpr int kLeast = 1, kMost = 3;")
        self.write("c.cc", private % "int count(int to) {\n  return to;\n}")
        self.write("d.h", "int kMost();")
        self.assertEqual([["a.cc", "b.cc", "d.h"], ["c.cc"]], check_tidy.groups(["a.cc", "b.cc", "c.cc", "d.h"]))
        self.assertRegex(check_tidy.unit_of(["a.cc", "b.cc"]), '#define kMost kMost1.*\n#include "b.cc"')

    def test_history_is_missing(self):
        self.assertIsNone(check_tidy.new_files())
        git(".", "init", "-q")
        self.assertIsNone(check_tidy.new_files())
        with mock.patch.object(check_tidy, "new_files", return_value=None), \
                contextlib.redirect_stdout(io.StringIO()) as printed:
            self.assertEqual(check_tidy.SKIPPED, check_tidy.main("."))
        self.assertIn("skipped", printed.getvalue())


if __name__ == "__main__":
    sys.exit(unittest.main())
