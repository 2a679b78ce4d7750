"""Tests the group testing with made-up cases, and the patching with made-up files."""
import pathlib
import tempfile
import unittest

import patching
from campaign import Campaign
from cases import Outcome
from last_kills import LastKills

MUTANTS = [f"m{number:02}" for number in range(32)]


class FakeCase:
    name, stage = "fake", "swarm"

    def __init__(self, fails, reaches=MUTANTS):
        self.fails, self.reaches, self.runs = fails, frozenset(reaches), []

    def run(self, mutants, _seconds_max):
        self.runs.append(mutants)
        return Outcome(int(bool(self.fails(mutants))), self.reaches & mutants)


def campaign_in(folder):
    last_kills = LastKills(MUTANTS, pathlib.Path(folder, "committed"), pathlib.Path(folder, "latest"))
    return Campaign(MUTANTS, {}, last_kills, lambda *_: None)


def campaign_of(*cases):
    with tempfile.TemporaryDirectory() as folder:
        campaign = campaign_in(folder)
        for case in cases:
            campaign.test(case)
    return campaign


class GroupTesting(unittest.TestCase):
    def test_a_case_that_passes_runs_once(self):
        case = FakeCase(lambda on: False, reaches={"m03"})
        self.assertEqual(campaign_of(case).reached, {"m03": 1})
        self.assertEqual(len(case.runs), 1)

    def test_each_culprit_is_found_in_logarithmic_time_and_fails_alone(self):
        for guilty in MUTANTS:
            case = FakeCase(lambda on: guilty in on)
            self.assertEqual(set(campaign_of(case).killers), {guilty})
            self.assertIn({guilty}, case.runs)
            self.assertLessEqual(len(case.runs), 2 * 5 + 4)

    def test_only_reached_mutants_are_bisected(self):
        case = FakeCase(lambda on: "m07" in on, reaches={"m07"})
        campaign_of(case)
        self.assertEqual([len(on) for on in case.runs], [32, 0, 1, 31])

    def test_one_case_kills_several(self):
        guilty = {"m00", "m01", "m30"}
        self.assertEqual(set(campaign_of(FakeCase(lambda on: on & guilty)).killers), guilty)

    def test_a_broken_case_kills_none(self):
        campaign = campaign_of(FakeCase(lambda on: True))
        self.assertEqual((campaign.killers, campaign.unusable), ({}, ["fake"]))

    def test_a_flaky_case_kills_none(self):
        for reaches in MUTANTS, {"m07"}:
            case = FakeCase(lambda on: len(case.runs) == 1, reaches)
            self.assertEqual(campaign_of(case).killers, {})
            self.assertLessEqual(len(case.runs), 5)

    def test_mutants_that_fail_only_together_survive_and_then_run_alone(self):
        together = FakeCase(lambda on: {"m02", "m20"} <= on)
        self.assertEqual(campaign_of(together).killers, {})
        self.assertEqual(set(campaign_of(together, FakeCase(lambda on: on == {"m20"})).killers), {"m20"})


class Resuming(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_later_campaign_repeats_a_kill_without_searching(self):
        campaign_in(self.folder).test(FakeCase(lambda on: "m07" in on))
        later, case = campaign_in(self.folder), FakeCase(lambda on: "m07" in on)
        later.retest(case)
        self.assertEqual(later.killers, {"m07": "fake"})
        self.assertEqual(case.runs, [{"m07"}, set(), {"m07"}])

    def test_a_recorded_kill_counts_only_if_it_happens_again(self):
        (self.folder / "committed").write_text("m07 fake\nm08 fake\nremoved fake\n")
        campaign = campaign_in(self.folder)
        campaign.retest(FakeCase(lambda on: "m08" in on))
        self.assertEqual(campaign.alive, set(MUTANTS) - {"m08"})
        self.assertNotIn("removed", (self.folder / "latest").read_text())


def patched(text, **hunks):
    patches = {name: f"A promise.\n\n--- a/f.cc\n+++ b/f.cc\n@@ -1,3 +1,3 @@\n{hunk}\n" for name, hunk in hunks.items()}
    return patching.apply(patches, lambda _: text)["f.cc"].removeprefix(patching.PREAMBLE).replace("MUTANT_IS_ON", "")


class Patching(unittest.TestCase):
    def test_neighbours_apply(self):
        self.assertEqual(patched("a\nb\nc\nd", x=" a\n-b\n+MUTANT\n c", y=" b\n-c\n+MUTANT\n d", z=" b\n+MUTANT\n c"),
                         'a\n("x")\n("z")\n("y")\nd')

    def test_a_unique_line_is_found_without_its_context(self):
        self.assertEqual(patched("p\nq\nb\nr", x=" a\n-b\n+MUTANT\n c"), 'p\nq\n("x")\nr')

    def test_bad_patches_are_refused(self):
        hunk = " a\n-b\n+MUTANT\n c"
        for text, hunks, why in (("a\nB\nc", {"x": hunk}, "has changed"), ("p\nb\nb\nr", {"x": hunk}, "has changed"),
                                 ("a\nb\nc", {"x": hunk, "y": hunk}, "both replace"), ("a\nb", {"x": "-b\n+B"}, "use MUTANT")):
            with self.assertRaisesRegex(patching.BadPatch, why):
                patched(text, **hunks)


if __name__ == "__main__":
    unittest.main()
