#!/usr/bin/env python3
"""Programs on six hosts race on a few names and files while their mounts are cut off, frozen and delayed.

    tests/soak/torture.py [--seconds 480] [--seed N] [--bin DIRECTORY] [--workloads NAME,...]         as root

Three nodes and six mounts with default options each have a network namespace. The workloads (workloads/) record their turns
(history.py), client_nemesis.py disturbs the mounts, and at the end checker.py judges every result and errno: a program may see
only what ext4 could give for some order of the calls, and what a workload excuses by an outage. The seed decides the faults and
the workers' choices, but not when they run.

Exit codes: 0 no finding; 1 some; 2 wrong command line. With --keep, logs and history stay after a failure.
"""
import argparse
import os
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import history  # noqa: E402
from checker import Outages, judge  # noqa: E402
from client_nemesis import ClientNemesis, plan  # noqa: E402
from delay_line import DEVICE, DelayLine  # noqa: E402
from harness import Harness, add_options, main  # noqa: E402
from network import make_network  # noqa: E402
from ring import Failure, Ring  # noqa: E402
from worker import Board  # noqa: E402
from workers import Workers  # noqa: E402
from workloads import WORKLOADS  # noqa: E402

ARCS = 8  # Idle arcs cost CPU time, and the races need only that names lie in different ones.
# On a slow machine the run is extended until each worker has made so many turns.
TURNS_MIN, TURNS_AFTER_FAULTS_MIN = 6, 2


def parse_options():
    parser = argparse.ArgumentParser(usage=__doc__)
    add_options(parser)
    parser.add_argument("--seconds", type=float, default=480)
    parser.add_argument("--nodes", type=int, choices=range(1, 6), default=3)
    parser.add_argument("--hosts", type=int, choices=range(3, 10), default=6)
    parser.add_argument("--workloads", type=lambda names: names.split(","), default=list(WORKLOADS),
                        help="of: " + ", ".join(WORKLOADS))
    parser.add_argument("--mount-options", default="defaults")
    parser.add_argument("--no-faults", action="store_true", help="only the races")
    options = parser.parse_args()
    if unknown := set(options.workloads) - set(WORKLOADS):
        parser.error(f"no such workload: {', '.join(sorted(unknown))}")
    return options


class Torture(Harness):
    def __init__(self, options):
        super().__init__(options)
        self.workloads = [WORKLOADS[name](options.hosts, options.seed) for name in options.workloads]
        self.board = Board(options.hosts)
        self.workers = Workers(self.board, self.outside, options.seed)
        self.delay_line = self.nemesis = None

    def run(self):
        self.say(f"seed {self.options.seed}, {self.options.seconds:.0f} s")
        mounts = self.start_ring()
        points = [mount.at for mount in mounts]
        processes = [mount.processes() for mount in mounts]
        self.run_once("prepare", points)
        for workload in self.workloads:
            for host, function in workload.workers():
                self.workers.start(workload, function, host, points)
        self.disturb(mounts)
        self.workers.wait_for_turns({worker: max(TURNS_MIN, count + TURNS_AFTER_FAULTS_MIN)
                                     for worker, count in self.workers.turns().items()})
        self.board.stopping.value = True
        self.workers.join()
        self.say("the workers have ended; a fresh mount reads what they left")
        self.run_once("audit", [self.ring.mount("fresh").at])
        for mount, before in zip(mounts, processes):
            if mount.processes() != before:
                self.problem(f"the worker process of mount {mount.name} has crashed")
        for workload in self.workloads:
            turns = history.load(self.outside, workload.name)
            for outage in self.nemesis.outages:
                touched = [turn for turn in turns if Outages([outage]).silent(turn.host, turn)]
                mounts[outage.host].may_lose.update(workload.losses(outage, touched))
        self.ring.stop()

    def start_ring(self):
        nodes, hosts = self.options.nodes, self.options.hosts
        self.network = make_network(nodes + hosts, loopback=False)
        if not self.network.can_cut:
            raise Failure(self.network.note)
        os.environ.setdefault("CHORDFS_IO_THREADS", "2")  # A machine with two processors would start none.
        node_options = self.options.node_options.split() or ["--arcs", str(ARCS)]
        self.ring = Ring(self.network, self.directory, self.options.bin, nodes, node_options)
        self.ring.start()
        self.ring.wait_whole()
        return [self.ring.mount(f"host{host}", nodes + host, self.options.mount_options) for host in range(hosts)]

    def run_once(self, method, points):
        for workload in self.workloads:
            self.workers.start(workload, getattr(workload, method), 0, points)
        self.workers.join()

    def disturb(self, mounts):
        if DelayLine.possible():
            self.delay_line = DelayLine(self.network)
        else:
            self.say(f"no mount is delayed, because {DEVICE} is missing")
        faults = [] if self.options.no_faults else plan(self.options.seed, len(mounts), self.options.seconds)
        self.nemesis = ClientNemesis(faults, mounts, self.delay_line, self.board, self.say)
        self.say(f"{self.options.nodes} nodes, {len(mounts)} mounts, {len(self.workers.turns())} workers")
        end = time.monotonic() + self.options.seconds
        while time.monotonic() < end or not self.nemesis.done():
            self.nemesis.step()
            self.must_run()
            time.sleep(0.1)

    def must_run(self):
        self.workers.must_not_have_failed()
        for what, members in (("a node", self.ring.nodes), ("a mount", self.ring.mounts)):
            for member in members:
                if member.process.poll() is not None:
                    raise Failure(f"{what} ended by itself with code {member.process.returncode}: {member.log}")

    def report(self):
        if not self.nemesis:
            return
        findings = self.ring.log_problems()
        for workload in self.workloads:
            verdict = judge(workload, history.load(self.outside, workload.name), Outages(self.nemesis.outages))
            work = ", ".join(f"{verdict.good[role]} {role}" for role in workload.roles)
            self.say(f"{workload.name}: good turns: {work}; {verdict.excused} results excused")
            findings += [f"{workload.name}: {kind} ({len(cases)}): {self.describe(*cases[0])}"
                         for kind, cases in sorted(verdict.findings.items())]
        for finding in findings:
            self.problem(finding)
        faults = ", ".join(f"{count} {kind}" for kind, count in self.nemesis.counts.items())
        self.say(f"seed {self.options.seed}: faults: {faults}; {len(self.problems)} kinds of findings")

    def describe(self, turn, detail):
        return f"'{turn.role}' on host {turn.host} at {turn.begin - self.started:.1f} s: {detail}" if turn else detail

    def kill_load(self):
        self.workers.kill()
        if self.delay_line:
            self.delay_line.close()


main(Torture, parse_options())
