#!/usr/bin/env python3
"""The mutation test: builds once with all patches, and reports which test kills each mutant (tests/mutants/README.md).

The exit code is 0 if all are killed, 1 if one survives, and 2 if a patch does not apply or compile.
"""
import argparse
import concurrent.futures
import fcntl
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

sys.dont_write_bytecode = True
import cases  # noqa: E402
import patching  # noqa: E402
import workspace  # noqa: E402
from campaign import Campaign  # noqa: E402
from last_kills import LastKills  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPY = ROOT / "build-mutants"


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mutants", nargs="*", metavar="MUTANT", help="test only these; all are built")
    parser.add_argument("--folder", action="append", type=pathlib.Path, help="instead of tests/mutants/patches; may be repeated")
    which = parser.add_mutually_exclusive_group()
    which.add_argument("--tests", default="", type=re.compile, metavar="REGEX",
                       help="only the tests whose names match: 'fs_test Suite.Case', 'mount_git'")
    which.add_argument("--swarm-only", action="store_true", help="build and run nothing but the swarm")
    parser.add_argument("--seeds", type=int, default=2000, help="how many seeds of the swarm (default: %(default)s)")
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=os.environ.get("CHORDFS_JOBS", len(os.sched_getaffinity(0))))
    parser.add_argument("--check", action="store_true", help="only check that the patches apply")
    return parser.parse_args()


class Progress:
    """Prints a line for each event, and keeps the output of its run."""

    def __init__(self):
        self.begun, self.numbers = time.monotonic(), itertools.count(1)

    def __call__(self, text, outcome=None):
        if outcome:
            log = pathlib.Path(f"logs/{next(self.numbers)}.log")
            log.parent.mkdir(exist_ok=True)
            log.write_bytes(outcome.output)
            text += f" ({COPY.name}/{log})"
        print(f"{time.monotonic() - self.begun:5.0f} s  {text}\n", end="", flush=True)


def run_stages(campaign, test, chosen, jobs):
    for stage in cases.STAGES:
        batch = [case for case in chosen if case.stage == stage]
        if not batch or not campaign.alive or campaign.is_stopped:
            continue
        if stage != "swarm":
            # A random scenario reaches most mutants, so its bisection is slow while many are alive.
            batch.sort(key=lambda case: ("/seed" in case.name, campaign.seconds.get(case.name, 0)))
        campaign.report(f"{stage}: {len(batch)} cases, {len(campaign.alive)} mutants")
        # Mount tests spend much of their time waiting.
        with concurrent.futures.ThreadPoolExecutor(2 * jobs if stage == "mount" else jobs) as pool:
            try:
                list(pool.map(test, batch))
            except InterruptedError:
                return


def stop(campaign):
    if not campaign.is_stopped:
        campaign.is_stopped = True
        cases.end_all()


def print_summary(campaign, patches):
    print()
    for mutant, killer in sorted(campaign.killers.items()):
        print(f"killed    {mutant}: {killer}")
    for mutant in sorted(campaign.alive):
        reach = f"reached by {campaign.reached[mutant]} cases" if campaign.reached[mutant] else "never reached"
        print(f"SURVIVED  {mutant}, {reach}: {patching.promise_of(patches[mutant])}")
    if campaign.unusable:
        print("not counted, because they do not pass without mutants:", ", ".join(campaign.unusable))
    print(f"{len(campaign.killers)} killed, {len(campaign.alive)} survived{' until the interruption' * campaign.is_stopped}")


def main(options):
    patches = patching.load(options.folder or [ROOT / "tests/mutants/patches"])
    if unknown := set(options.mutants) - set(patches):
        raise patching.BadPatch(f"there is no patch for {', '.join(sorted(unknown))}")
    patched = patching.apply(patches, lambda path: (ROOT / path).read_text())
    if options.check:
        print(f"{len(patches)} patches apply")
        return 0

    report = Progress()
    report(f"building {len(patches)} mutants in {COPY.name}, after any other run there has ended")
    COPY.mkdir(exist_ok=True)
    fcntl.flock(os.open(COPY, os.O_RDONLY), fcntl.LOCK_EX)
    shutil.rmtree(COPY / "logs", ignore_errors=True)
    workspace.update(ROOT, COPY, patched)
    workspace.enter(ROOT, COPY)
    workspace.build("chordfs-sim" if options.swarm_only else "all", options.jobs)

    chosen = [] if options.swarm_only else [case for case in cases.quick_tier() if options.tests.search(case.name)]
    if options.tests.pattern and not chosen:
        report(f"no test matches {options.tests.pattern}")
        return 2
    times = pathlib.Path("seconds.json")
    last_kills = LastKills(patches, ROOT / "tests/mutants/killers.txt", pathlib.Path("killers.txt"))
    campaign = Campaign(options.mutants or patches, json.loads(times.read_text()) if times.exists() else {}, last_kills, report)
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: stop(campaign))
    chosen += cases.swarm(options.first_seed, options.seeds)
    run_stages(campaign, campaign.retest, [case for case in chosen if last_kills.by(case.name)], options.jobs)
    run_stages(campaign, campaign.test, chosen, options.jobs)
    times.write_text(json.dumps(campaign.seconds))
    print_summary(campaign, patches)
    return int(bool(campaign.alive))


if __name__ == "__main__":
    try:
        sys.exit(main(parse_options()))
    except (patching.BadPatch, subprocess.CalledProcessError, OSError) as error:
        print(error, file=sys.stderr)
        sys.exit(2)
