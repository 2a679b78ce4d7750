"""What happens to the mounts of the torture test, planned from a seed. nemesis.py does the like to nodes.

    cut     its link is down        freeze  SIGSTOP of its processes        delay   its round trip takes 70 ms

Cuts and freezes are outages. All are shorter than the 60 s that a call waits for the ring.
"""
import dataclasses
import random
import time

from checker import Outage
from worker import HostState

WEIGHTS = {"cut": 5, "freeze": 3, "delay": 2}
# Every run begins with these (kind, start, seconds), so that a short one has each kind, and a cut that fences.
OPENING = (("cut", 6, 15), ("delay", 14, 10), ("freeze", 27, 5))
# No outage ends just below the 12 s after which a lock is lost: the time to reconnect would decide its outcome.
SECONDS = ((5, 8), (5, 8), (13, 25), (25, 45), (45, 45))
GAP_SECONDS = (8, 30)
REST_SECONDS = 20  # Between two faults of one host, so that no call waits through both.
WARNING_SECONDS = 4  # Longer than the period of any workload.


@dataclasses.dataclass
class Fault:
    kind: str
    host: int
    start: float
    seconds: float
    warned: bool  # Workers then stop where the fault hurts most; see Worker.await_outage.


def plan(seed, hosts, duration):
    dice = random.Random(seed)
    faults = [Fault(kind, host, start, seconds, warned=True)
              for (kind, start, seconds), host in zip(OPENING, dice.sample(range(hosts), len(OPENING)))]
    start = faults[-1].start
    while (start := start + dice.uniform(*GAP_SECONDS)) < duration:
        resting = {fault.host for fault in faults if fault.start + fault.seconds + REST_SECONDS > start}
        if free := sorted(set(range(hosts)) - resting):
            kind = dice.choices(list(WEIGHTS), list(WEIGHTS.values()))[0]
            faults.append(Fault(kind, dice.choice(free), start, dice.uniform(*dice.choice(SECONDS)), dice.random() < 0.5))
    return [fault for fault in faults if fault.start + fault.seconds <= duration]


class ClientNemesis:
    """Driven by `step`, often. `outages` has the real times, which a busy machine may have stretched."""

    def __init__(self, faults, mounts, delay_line, board, say):
        self.mounts, self.delay_line, self.board, self.say = mounts, delay_line, board, say
        self.network = mounts[0].ring.network
        self.outages = []
        self.counts = dict.fromkeys(WEIGHTS, 0)
        self.agenda = []  # (when, action, fault)
        now = time.monotonic()
        for fault in faults:
            if fault.kind == "delay" and not delay_line:
                continue
            if fault.warned and fault.kind != "delay":
                self.agenda.append((now + fault.start - WARNING_SECONDS, self._warn, fault))
            self.agenda.append((now + fault.start, self._begin, fault))

    def step(self):
        self.agenda.sort(key=lambda item: item[0])
        if self.agenda and self.agenda[0][0] <= time.monotonic():
            _, action, fault = self.agenda.pop(0)
            action(fault)

    def done(self):
        return not self.agenda

    def _warn(self, fault):
        self.board.states[fault.host] = HostState.WARNED

    def _begin(self, fault):
        mount, now = self.mounts[fault.host], time.monotonic()
        match fault.kind:
            case "cut":
                self.network.cut(mount.place)
            case "freeze":
                mount.freeze()
            case "delay":
                self.network.plug(mount.place, self.delay_line.bridge)
        if fault.kind != "delay":
            self.outages.append(Outage(fault.host, now))
            self.board.states[fault.host] = HostState.OUT
        self.counts[fault.kind] += 1
        self.agenda.append((now + fault.seconds, self._end, fault))
        self.say(f"{fault.kind} of host {fault.host} for {fault.seconds:.0f} s", detail=True)

    def _end(self, fault):
        mount = self.mounts[fault.host]
        match fault.kind:
            case "cut":
                self.network.mend(mount.place)
            case "freeze":
                mount.thaw()
            case "delay":
                self.network.plug(mount.place, self.network.bridge)
        for outage in self.outages:
            if outage.host == fault.host:
                outage.end = min(outage.end, time.monotonic())
        self.board.states[fault.host] = HostState.WELL
