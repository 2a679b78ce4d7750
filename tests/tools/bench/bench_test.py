#!/usr/bin/env python3
"""The parts of tools/bench that start no server: its command line, its figures, its table, its slow disk."""

import contextlib
import io
import pathlib
import shutil
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tools/bench"))

import options
import report
import slow_sync
from processes import run
from rows import BY_NAME, ROWS
from tally import Tally
from targets import TARGETS, USUAL
from work import WORKS

TITLES = {"chordfs": "ChordFS", "moosefs": "MooseFS"}


def figures(row, target, *values, cpu=None, disturbed=False):
    return [report.Figure(target, row, value, cpu, disturbed) for value in values]


class CommandLine(unittest.TestCase):
    def refused(self, *arguments):
        with contextlib.redirect_stderr(io.StringIO()) as printed, self.assertRaises(SystemExit) as end:
            options.parse(arguments)
        self.assertEqual(2, end.exception.code)
        return printed.getvalue()

    def test_everything_unless_told_otherwise(self):
        chosen = options.parse([])
        self.assertEqual(list(USUAL), chosen.only)
        self.assertEqual([row.name for row in ROWS], chosen.rows)

    def test_lists_name_each_once_in_the_order_given(self):
        chosen = options.parse(["--only", "moosefs,chordfs,moosefs", "--rows=unlink,mkdir"])
        self.assertEqual((["moosefs", "chordfs"], ["unlink", "mkdir"]), (chosen.only, chosen.rows))

    def test_unknown_names_are_refused_with_the_known_ones(self):
        self.assertIn("there is no 'nfs'; there are: chordfs, glusterfs", self.refused("--only", "chordfs,nfs"))
        self.assertIn("there is no ''; there are: mkdir, rmdir", self.refused("--rows", ""))

    def test_numbers_are_above_zero(self):
        for number in ("0", "-1", "nan", "inf", "many", "1e9"):
            with self.subTest(number):
                self.assertIn("is not a number above 0", self.refused(f"--scale={number}"))
                self.assertIn("is not a number above 0", self.refused(f"--rounds={number}"))


class Rows(unittest.TestCase):
    def test_more_is_better_only_for_speeds(self):
        self.assertEqual(50, BY_NAME["mkdir"].value(count=100, seconds=2))
        self.assertEqual(2, BY_NAME["git-status"].value(count=1, seconds=2))
        self.assertEqual(20, BY_NAME["seen"].value(count=100, seconds=2))

    def test_rows_of_one_function_stand_together(self):
        changes = [after.work for before, after in zip(ROWS, ROWS[1:]) if before.work != after.work]
        self.assertEqual(sorted([ROWS[0].work, *changes]), sorted(WORKS))


class Targets(unittest.TestCase):
    def test_each_says_how_to_get_what_it_needs(self):
        for name, target in TARGETS.items():
            with self.subTest(name):
                self.assertTrue(target.title)
                self.assertEqual(bool(target.programs), bool(target.remedy))


class Passes(unittest.TestCase):
    def test_counters_grow_only_within_sections(self):
        tally = Tally()
        tally.add_counters(before={"requests": 10}, after={"requests": 13})
        tally.add_counters(before={"requests": 50}, after={"requests": 54})
        self.assertEqual({"requests": 7}, tally.message()["counters"])

    def test_the_least_fair_section_counts(self):
        tally = Tally()
        for shares in ([2, 4], [4, 1], [3, 3]):
            tally.add_shares(shares)
        self.assertEqual(0.25, tally.least_share)


@unittest.skipUnless(shutil.which(slow_sync.COMPILER), "there is no C compiler")
class SlowDisk(unittest.TestCase):
    def flushes(self, program, flush_time=0.001, sync_delay=0):
        """Runs a Python program on a slow disk. `file` is a descriptor that it can sync."""
        # In memory, so that syncfs does not wait for what other tests have written.
        with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, tempfile.TemporaryDirectory() as folder:
            disks = slow_sync.SlowDisks(pathlib.Path(folder), sync_delay=sync_delay, flush_time=flush_time)
            with disks.preloaded():
                run(sys.executable, "-c", f"import ctypes, os, threading, time\nfile = os.open({memory!r}, 0)\n{program}")
            return disks.flushes()

    def test_each_kind_of_sync_needs_a_flush(self):
        self.assertEqual(3, self.flushes("os.fsync(file); os.fdatasync(file); ctypes.CDLL(None).syncfs(file)"))

    def test_a_failed_sync_keeps_its_error(self):
        with self.assertRaisesRegex(RuntimeError, "Bad file descriptor"):
            self.flushes("os.fsync(999)")

    def test_a_sync_delay_alone_counts_nothing(self):
        self.assertEqual(0, self.flushes("os.fsync(file)", flush_time=0, sync_delay=0.001))

    def test_waiting_syncs_share_a_flush_and_flushes_do_not_overlap(self):
        with tempfile.NamedTemporaryFile() as elapsed:
            flushes = self.flushes(f"""
start = time.monotonic()
threads = [threading.Thread(target=lambda: [os.fsync(file) for _ in range(4)]) for _ in range(16)]
for thread in threads: thread.start()
for thread in threads: thread.join()
open({elapsed.name!r}, "w").write(str(time.monotonic() - start))""", flush_time=0.05)
            # A slow machine can only make this longer.
            self.assertGreaterEqual(float(elapsed.read()), flushes * 0.05)
        self.assertIn(flushes, range(4, 16 * 4))


class Report(unittest.TestCase):
    def test_numbers_are_as_exact_as_they_can_be_read(self):
        for value, text in ((12345.6, "12,346"), (99.96, "100.0"), (1.26, "1.3"), (0.456, "0.46"), (0.00123, "0.0012"), (0, "0")):
            self.assertEqual(text, report.number(value))

    def test_a_cell_has_median_lowest_and_highest(self):
        self.assertEqual("–", report.cell([]))
        self.assertEqual("200", report.cell([200]))
        self.assertEqual("200 (100–900)", report.cell([900, 100, 200]))

    def test_table_has_a_column_for_each_target_and_a_line_for_each_row_measured(self):
        measured = [*figures("unlink", "moosefs", 300), *figures("mkdir", "chordfs", 100, 200, 120, cpu=0.0005)]
        self.assertEqual(
            "| speed | ChordFS | MooseFS |\n"
            "|---|---|---|\n"
            "| mkdir, /s | 120 (100–200) | – |\n"
            "| unlink, /s | – | 300 |\n"
            "\n"
            "| CPU time of all its processes, µs | ChordFS | MooseFS |\n"
            "|---|---|---|\n"
            "| mkdir, per operation | 500 (500–500) | – |", report.markdown(measured, TITLES))

    def test_disturbed_rounds_count_only_where_there_are_no_others(self):
        measured = [*figures("mkdir", "chordfs", 100), *figures("mkdir", "chordfs", 1, 2, disturbed=True),
                    *figures("mkdir", "moosefs", 5, disturbed=True)]
        table = report.markdown(measured, TITLES)
        self.assertIn("| mkdir, /s | 100 | 5.0 † |", table)
        self.assertIn("\n†: other programs", table)
        self.assertNotIn("†", report.markdown(measured[:-1], TITLES))
        row, = report.as_json(measured, [], {}, TITLES)["rows"]
        self.assertEqual([100, 5], [target["median"] for target in row["targets"].values()])

    def test_lost_data_and_unequal_shares_are_shown(self):
        figure = report.Figure("moosefs", "shared-append", 100, None, least_share=0.5, wrong="3 of 9 lines are missing or wrong")
        lines = report.markdown([figure], {"moosefs": "MooseFS"}).splitlines()
        self.assertIn("| two mounts append lines to one log, /s | 100 ‡ |", lines)
        self.assertIn("‡ MooseFS, two mounts append lines to one log: 3 of 9 lines are missing or wrong.", lines)
        self.assertIn("| two mounts append lines to one log | 0.50 |", lines)

    def test_json_has_every_round(self):
        measured = [*figures("seen", "chordfs", 3, 1, 2), *figures("mkdir", "chordfs", 100, cpu=0.5)]
        mkdir, seen = report.as_json(measured, [], {}, {"chordfs": "1.0", "moosefs": "3.0"})["rows"]
        self.assertEqual({"chordfs": {"median": 100, "counts": {},
                                      "rounds": [{"value": 100, "cpu_seconds": 0.5, "disturbed": False, "least_share": None,
                                                  "wrong": "", "counts": {}}]}},
                         mkdir["targets"])
        chordfs = seen["targets"]["chordfs"]
        self.assertEqual((2, [3, 1, 2]), (chordfs["median"], [each["value"] for each in chordfs["rounds"]]))

    def test_a_counter_has_a_table_if_some_target_has_counted_it(self):
        measured = [*(report.Figure("chordfs", "create-30k", 9, None, counts={"requests": count}) for count in (0, 2, 7)),
                    *figures("create-30k", "moosefs", 5)]
        self.assertEqual(
            ["| requests of the mounts | ChordFS | MooseFS |\n"
             "|---|---|---|\n"
             "| create files of 30 KB, per file | 2.0 (0–7.0) | – |"], report.markdown(measured, TITLES).split("\n\n")[1:])
        row, = report.as_json(measured, [], {}, TITLES)["rows"]
        self.assertEqual([{"requests": 2}, {}], [target["counts"] for target in row["targets"].values()])

    def test_what_programs_print_stays_in_its_line_and_cell(self):
        self.assertEqual("one two [31m \\| three", report.printable("one\n two \x1b[31m | three\r\n"))


if __name__ == "__main__":
    unittest.main()
