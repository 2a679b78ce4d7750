#!/usr/bin/env python3
"""These tests show which files check_tidy.py checks, how it groups them, and that findings in them fail."""

import contextlib
import io
import json
import os
import pathlib
import shutil
import sys
import unittest
from unittest import mock

import check_tidy
from scratch_repository import ScratchRepository

RULES = pathlib.Path(__file__).resolve().parents[2] / ".clang-tidy"
FINDING = "double half_of(int number) {\n  return number / 2 * 1.0;\n}\n"


class Tidy(ScratchRepository):
    def setUp(self):
        super().setUp()
        shutil.copy(RULES, ".clang-tidy")
        self.write(check_tidy.PRECOMPILED, "")
        self.write("compile_commands.json", json.dumps([{"command": f"c++ -I{os.getcwd()}"}]))

    def expect(self, code, pattern, base="HEAD", recent=False):
        with mock.patch.object(check_tidy, "BASE", base), contextlib.redirect_stdout(io.StringIO()) as printed:
            actual = check_tidy.main(".", recent)
        self.assertEqual(code, actual, printed.getvalue())
        self.assertRegex(printed.getvalue(), pattern)

    def test_finding_fails_in_a_new_file_but_not_in_an_old_one(self):
        self.commit()
        self.write("a.cc", FINDING)
        for recent in (False, True):
            self.expect(1, "a.cc:2:.*bugprone-integer-division", recent=recent)
        self.commit()
        self.expect(0, "checked 0 of the 0")

    def test_earlier_change_is_left_to_the_deep_tier(self):
        self.commit()
        self.write("a.cc", FINDING)
        self.commit()
        self.commit()
        with mock.patch.object(check_tidy, "RECENT_COMMITS", 1):
            self.expect(0, "1 others are left to the deep tier", base="HEAD~2", recent=True)
            self.expect(1, "bugprone-integer-division", base="HEAD~2")

    def test_sweeping_change_is_cut_to_the_budget(self):
        paths = [f"{number}.cc" for number in range(99, 0, -1)]
        for path in paths:
            self.write(path, "\n" * 10240)
        taken = check_tidy.within_budget(paths)
        self.assertEqual(paths[:len(taken)], taken)
        self.assertLessEqual(check_tidy.estimated_seconds(taken), check_tidy.RECENT_SECONDS)
        self.assertGreater(check_tidy.estimated_seconds(paths[:len(taken) + 1]), check_tidy.RECENT_SECONDS)

    def test_files_that_compile_as_one_are_parsed_once(self):
        self.commit()
        self.write("a.cc", "int first();\n")
        self.write("b.cc", "int second();\n")
        with mock.patch.object(check_tidy, "run_on", wraps=check_tidy.run_on) as run_on:
            self.expect(0, "checked 2 of the 2")
        self.assertEqual(1, run_on.call_count)

    def test_name_clash_is_no_finding_and_hides_none(self):
        self.commit()
        for path in ("a.cc", "b.cc", "c.cc"):
            self.write(path, "static int half_of(int number) {\n  return number / 2;\n}\n")
        self.expect(0, "3 files are split")
        self.write("c.cc", FINDING)
        self.expect(1, "c.cc:2:.*bugprone-integer-division")

    def test_file_that_does_not_compile_fails(self):
        self.commit()
        self.write("a.cc", "int first();\n")
        for text in ("int second = unknown;\n", '#include "missing.h"\n'):
            self.write("b.cc", text)
            self.expect(1, "with findings")

    def test_missing_linter_fails(self):
        with mock.patch.dict(os.environ, PATH=os.getcwd()):
            self.expect(1, "clang-tidy-22 is not installed")

    def test_sources_with_the_same_private_names_stay_apart(self):
        private = "namespace {\n%s\n}  // namespace\n"
        self.write("a.cc", private % "constexpr int kMost = 3;\nint count(int from) {\n  return from;\n}")
        self.write("b.cc", private % "constexpr int kLeast = 1, kMost = 3;")
        self.write("c.cc", private % "int count(int to) {\n  return to;\n}")
        self.write("d.h", "int kMost();")
        self.assertEqual([["a.cc", "b.cc", "d.h"], ["c.cc"]], check_tidy.groups(["a.cc", "b.cc", "c.cc", "d.h"]))
        self.assertRegex(check_tidy.unit_of(["a.cc", "b.cc"]), '#define kMost kMost1.*\n#include "b.cc"')

    def test_assignment_defines_no_constant(self):
        text = "namespace {\nconstexpr int kOne = 1,\n    kTwo = 2;\nvoid set() {\n  kOther = 3;\n}\n}  // namespace\n"
        self.assertEqual({"kOne", "kTwo", "set"}, check_tidy.private_names(text))

    def test_history_is_missing(self):
        for recent in (False, True):
            self.expect(77, "^skipped: .*history", recent=recent)


if __name__ == "__main__":
    sys.exit(unittest.main())
