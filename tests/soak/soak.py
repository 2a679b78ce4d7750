#!/usr/bin/env python3
"""Real nodes disturbed at random for minutes while two mounts write; at the end everything acknowledged must be there.

    tests/soak/soak.py [--minutes 15] [--seed N]         as root, for network namespaces; else without link cuts

Five nodes, two mounts, three writers (writer.py) on each, which log what was acknowledged on a tmpfs outside the ring
(manifest.py); nemesis.py says what is done to the nodes. At the end everything is healed, every name of every log is
compared through a fresh mount, and `chordfs verify` compares the copies. The seed decides the faults and what is
written; not, of course, when threads run.

Exit codes: 0 nothing was lost; 1 something was, or a process ended by itself, a read was wrong, or the ring did not heal;
2 wrong command line. Whatever happens, processes, mounts, namespaces and files go (--keep: the files stay after a failure).
"""
import argparse
import os
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import Harness, add_options, main  # noqa: E402
from manifest import Model  # noqa: E402
from nemesis import WEIGHTS, Nemesis  # noqa: E402
from network import make_network  # noqa: E402
from ring import Failure, Ring, wait_until  # noqa: E402
from writers import Writers  # noqa: E402

NODES = 5
PROGRESS_EVERY = 10


def parse_options():
    parser = argparse.ArgumentParser(usage=__doc__)
    add_options(parser)
    parser.add_argument("--minutes", type=float, default=15)
    parser.add_argument("--seconds", type=float, help="instead of --minutes")
    parser.add_argument("--writers", type=int, default=3, help="on each of the two mounts")
    parser.add_argument("--faults", default=",".join(WEIGHTS), help="of: " + ", ".join(WEIGHTS) + "; or none")
    parser.add_argument("--loopback", action="store_true", help="no network namespaces")
    parser.add_argument("--namespaces", action="store_true", help="fail if network namespaces cannot be made")
    parser.add_argument("--strict", action="store_true", help="an error while at most one node is disturbed is a failure")
    options = parser.parse_args()
    options.duration = options.seconds if options.seconds is not None else options.minutes * 60
    options.kinds = [] if options.faults == "none" else options.faults.split(",")
    unknown = set(options.kinds) - set(WEIGHTS)
    if unknown:
        parser.error(f"no such fault: {', '.join(sorted(unknown))}")
    return options


class Soak(Harness):
    def __init__(self, options):
        super().__init__(options)
        self.late = 0.0  # How long this process was kept from running: the machine's fault, not the ring's.
        self.writers = self.nemesis = None

    def run(self):
        options = self.options
        self.say(f"seed {options.seed}, {options.duration:.0f} s, faults: {', '.join(options.kinds) or 'none'}")
        self.network = make_network(NODES, options.loopback)
        self.say(self.network.note)
        if options.namespaces and not self.network.can_cut:
            raise Failure("network namespaces are required")
        self.ring = Ring(self.network, self.directory, options.bin, NODES, options.node_options.split())
        self.ring.start()
        mounts = [self.ring.mount(name) for name in ("one", "two")]
        self.ring.wait_whole()
        self.say(f"{NODES} nodes, two mounts, all copies there")
        self.writers = Writers(mounts, self.outside, options.writers, options.seed, self.say)
        self.nemesis = Nemesis(self.ring, options.seed, options.kinds, self.say)
        self.chaos()
        self.heal()
        self.verify()

    def chaos(self):
        end, next_progress = time.monotonic() + self.options.duration, time.monotonic() + PROGRESS_EVERY
        while time.monotonic() < end:
            self.nemesis.step()
            self.watch()
            if time.monotonic() >= next_progress:
                next_progress += PROGRESS_EVERY
                self.say(self.progress())
            due = time.monotonic() + 0.05
            time.sleep(0.05)
            self.late = max(self.late, time.monotonic() - due)

    def watch(self):
        """What must run does run; which errors of writers came while at most one node was disturbed."""
        self.writers.read_logs(calm=self.nemesis.calm())
        for mount in self.ring.mounts:
            if mount.process.poll() is not None:
                raise Failure(f"mount {mount.name} ended by itself with code {mount.process.returncode}")
        self.writers.must_run()

    def heal(self):
        self.nemesis.heal_everything()

        def quiet():
            self.nemesis.step(attack=False)
            self.watch()
            return self.nemesis.quiet()
        wait_until("every node serves again", quiet)
        self.say("healed: every node serves")
        before = self.writers.acked

        def work_goes_on():
            self.nemesis.step(attack=False)
            self.watch()
            return self.writers.acked >= before + 20
        wait_until("writers get on", work_goes_on)
        self.writers.stop()
        self.ring.wait_whole()
        self.say("writers have ended; all copies there")

    def verify(self):
        fresh = self.ring.mount("fresh")
        names = 0
        for writer in self.writers.all:
            model = Model.replay(writer.manifest)

            def read(path, top=f"{fresh.at}/{writer.name}"):
                try:
                    with open(f"{top}/{path}", "rb") as f:
                        return f.read()
                except FileNotFoundError:
                    return None
            for why in model.wrong:
                self.problem(f"writer {writer.name} saw: {why}")
            names += len(model.names) + len(model.moves)
            for path, why in model.check(read):
                self.writers.lost += 1
                self.problem(f"LOST {writer.name}/{path}: {why}")
        self.say(f"{names} names compared through a fresh mount")
        if not self.writers.acked:
            self.problem("not one operation was acknowledged")
        code, output = self.ring.chordfs("verify", seconds=300)
        # A block that was dropped while a member was away may stay there, and be no loss, until members compare again.
        garbage = [line for line in output.splitlines() if " lacks block " in line]
        rest = [line for line in output.splitlines() if line.startswith("arc ") and line not in garbage]
        if code and rest:
            self.problem(f"chordfs verify ended with code {code}: {output[-2000:]}")
        else:
            self.say("chordfs verify: " + (output.strip().splitlines() or ["nothing said"])[-1])
        self.ring.stop()
        for line in self.ring.log_problems():
            self.problem(line)

    def progress(self):
        counts, writers = self.nemesis.counts, self.writers
        return (f"{counts['kill']} kills, {counts['stop']} stops, {counts['cut']} cuts, {counts['wipe']} wipes, "
                f"{counts['all']} whole-ring kills; {writers.acked} acknowledged operations, {writers.failed} failed, "
                f"{writers.failed_reads} failed reads; while at most one node was disturbed {writers.calm_errors} errors, "
                f"longest call {writers.calm_longest[0]} s ({writers.calm_longest[1]})")

    def report(self):
        if not self.nemesis:
            return
        for crash in self.nemesis.crashes:
            self.problem(f"ended without being killed: {crash}")
        if self.options.strict and self.writers.calm_errors:
            self.problem(f"{self.writers.calm_errors} errors while at most one node was disturbed")
        self.say(f"{self.writers.reads()} reads compared; longest call of all {self.writers.longest[0]} s "
                 f"({self.writers.longest[1]}); {self.nemesis.refused_wipes} wipes not made, because copies were missing")
        print(f"soak: seed {self.options.seed}, {self.options.duration:.0f} s: {self.progress()}; losses: {self.writers.lost}; "
              f"the machine itself was {self.late:.2f} s late at most",
              flush=True)

    def kill_load(self):
        if self.writers:
            self.writers.kill()


main(Soak, parse_options())
