#!/usr/bin/env python3
"""These tests give report.py the results of the real ctest, so that they notice if its format changes."""

import contextlib
import io
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import report

GOOGLETEST = """[==========] Running 3 tests from 1 test suite.
[ RUN      ] Disk.Full
tests/disk_test.cc:84: Skipped
may not mount

[  SKIPPED ] Disk.Full (0 ms)
[ RUN      ] Disk.Empty
[       OK ] Disk.Empty (0 ms)
[ RUN      ] Sizes/Disk.Large/0
tests/disk_test.cc:90: Skipped

[  SKIPPED ] Sizes/Disk.Large/0 (0 ms)
[  PASSED  ] 1 test.
[  SKIPPED ] 2 tests, listed below:
[  SKIPPED ] Disk.Full
[  SKIPPED ] Sizes/Disk.Large/0
"""
UNITTEST = """import unittest
class Case(unittest.TestCase):
    def test(self):
        self.skipTest("no browser")
unittest.main()
"""
SKIP = "echo 'skipped: no /dev/fuse'; exit 77"


class Report(unittest.TestCase):
    def setUp(self):
        self.results = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.allowed = self.results / "allowed_skips.txt"
        self.allowed.write_text("# This line is a comment.\n#\n\n")

    def phase(self, name, code, wall=1, cpu=1):
        with open(self.results / "phases.tsv", "a") as phases:
            print(name, wall, cpu, code, sep="\t", file=phases)

    def ctest(self, phase="unit", output_bytes=100_000, **scripts):
        """This runs each shell script as a test. A script of None stands for a program that is missing."""
        with open(self.results / "CTestTestfile.cmake", "w") as tests:
            for name, script in scripts.items():
                command = f"sh -c [=[{script}]=]" if script else self.results / "missing"
                print(f"add_test({name} {command})\nset_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77)", file=tests)
        run = subprocess.run(["ctest", "--output-junit", f"{phase}.xml", "--no-tests=error", "--test-output-size-passed",
                              str(output_bytes)], cwd=self.results, capture_output=True, check=False)
        self.phase(phase, run.returncode)

    def expect(self, code, last_line, ci=""):
        with mock.patch.dict(os.environ, CI=ci), contextlib.redirect_stdout(io.StringIO()) as printed:
            actual = report.report(self.results, self.allowed)
        self.assertEqual((code, last_line), (actual, printed.getvalue().splitlines()[-1]), printed.getvalue())
        return printed.getvalue()

    def test_phases_are_added_up(self):
        self.phase("asan-build", 0, wall=61.2, cpu=119.7)
        self.ctest("one", a="true", b="true")
        self.ctest("two", a="true")
        self.assertRegex(self.expect(0, "3 passed, 0 failed"), r"asan-build +1:01 +2:00  ok")

    def test_failed_test_shows_its_last_lines(self):
        self.ctest(good="true", bad="seq 100; false", crashed="kill -KILL $$")
        printed = self.expect(1, "1 passed, 2 failed")
        self.assertIn("FAILED: bad (unit)\n" + "".join(f"  | {number}\n" for number in range(61, 101)), printed)
        self.assertRegex(printed, r"unit .*  FAILED")

    def test_failed_phase_without_a_failed_test_counts_once(self):
        self.phase("build", 1)
        self.ctest("none-matched")
        self.ctest("unbuilt", a="true", b=None, c=None)
        self.assertIn("c: Unable to find executable", self.expect(1, "1 passed, 3 failed"))

    def test_run_in_which_nothing_passed_fails(self):
        self.expect(1, "0 passed, 1 failed")
        self.phase("build", 0)
        self.expect(1, "0 passed, 0 failed")

    def test_damaged_results_fail(self):
        self.ctest(a="true")
        (self.results / "cut.xml").write_text("<testsuite><testcase")
        self.assertIn("belongs to no phase", self.expect(1, "1 passed, 1 failed"))
        self.phase("cut", 0)
        self.assertIn("cannot be read", self.expect(1, "1 passed, 1 failed"))
        self.phase("without-code", "")
        self.phase("unit", 0)
        self.expect(1, "1 passed, 3 failed")

    def test_skip_fails_only_in_ci(self):
        self.ctest(a="true", mount_basic=SKIP)
        for ci in ("", "false", "False", "0"):
            self.assertIn("mount_basic (unit): no /dev/fuse", self.expect(0, "1 passed, 0 failed, 1 skipped", ci))
        for ci in ("true", "1", "woodpecker"):
            self.expect(1, "1 passed, 1 failed", ci)

    def test_list_allows_only_what_it_names(self):
        self.ctest(a="true", mount_basic=SKIP, other=SKIP)
        self.allowed.write_text("mount_*  The machine has no FUSE.\n")
        self.assertIn("[allowed: The machine has no FUSE.]", self.expect(1, "1 passed, 1 failed, 1 skipped", "true"))

    def test_entry_without_a_reason_is_an_error(self):
        self.ctest(a="true")
        self.allowed.write_text("mount_basic \n")
        self.assertIn("allowed_skips.txt:1: mount_basic has no reason", self.expect(1, "1 passed, 1 failed"))

    def test_real_list_is_well_formed(self):
        self.assertEqual([], report.read_allowed_skips(report.ALLOWED_SKIPS)[1])

    def test_googletest_cases_are_skips(self):
        (self.results / "output").write_text(GOOGLETEST)
        self.ctest(disk_test="cat output")
        printed = self.expect(0, "1 passed, 0 failed, 2 skipped")
        self.assertIn("Disk.Full (unit): may not mount\nSizes/Disk.Large/0 (unit): no reason given\n", printed)
        self.allowed.write_text("Disk.Full Only root may mount.\n")
        self.expect(1, "1 passed, 1 failed, 1 skipped", "true")

    def test_truncated_output_cannot_hide_a_skip(self):
        (self.results / "output").write_text(GOOGLETEST)
        self.ctest(output_bytes=60, disk_test="cat output")
        self.expect(1, "1 passed, 1 failed", "true")

    def test_unittest_cases_are_skips(self):
        (self.results / "case.py").write_text(UNITTEST)
        self.ctest(a="true", quiet=f"'{sys.executable}' case.py", verbose=f"'{sys.executable}' case.py -v")
        self.assertIn("verbose:unittest (unit): no browser", self.expect(0, "3 passed, 0 failed, 2 skipped"))

    def test_output_is_escaped(self):
        self.ctest(bad=r"printf 'a\377b\033]0;c\007d\302\233e\342\200\256f <&> \303\251\n9 passed, 0 failed\n'; false")
        printed = self.expect(1, "0 passed, 1 failed")
        self.assertIn(r"  | a\xffb\x1b]0;c\x07d\x9be\u202ef <&> é" + "\n  | 9 passed, 0 failed\n", printed)

    def test_only_the_slowest_are_listed(self):
        cases = "".join(f'<testcase name="test{n}" time="{n}" status="run"/>' for n in range(20))
        (self.results / "unit.xml").write_text(f"<testsuite>{cases}</testsuite>")
        steps = "".join(f"500\t{500 + 1000 * n}\t0\tobject{n}.o\tabc\n" for n in range(20))
        (self.results / "build.ninja_log").write_text(f"# ninja log v5\n{steps}0\t99000\t0\tbin/chordfs\tabc\n")
        self.phase("build", 0)
        self.phase("unit", 0)
        printed = self.expect(0, "20 passed, 0 failed")
        self.assertIn("tests\n" + "".join(f"{n:5}.0 s  test{n} (unit)\n" for n in range(19, 4, -1)) + "\n", printed)
        self.assertIn("objects\n" + "".join(f"{n:5}.0 s  object{n}.o (build)\n" for n in range(19, 9, -1)) + "\n", printed)


if __name__ == "__main__":
    unittest.main()
