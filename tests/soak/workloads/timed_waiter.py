"""Programs on two hosts queue for a lock that is never idle. One has a profiler's timer, whose signal restarts its wait.

It must still get turns. The measure is how often the others get the lock meanwhile, so a slow machine does not matter.
"""
import functools
import multiprocessing
import os
import signal
import time

from . import locks
from .workload import Workload

RIVALS = 3
TIMER_SECONDS = HOLD_SECONDS = 0.1
OVERTAKEN_MAX = 15 * RIVALS
STARVED = "a waiter with a timer starves"


class TimedWaiter(Workload):
    name = "timed_waiter"
    roles = ("timed", "rival")

    def __init__(self, hosts, seed):
        super().__init__(hosts, seed)
        self.kind = locks.KINDS[seed % len(locks.KINDS)]
        self.overtaken = multiprocessing.RawValue("q")  # The lock's holder writes it.

    def populate(self, worker, calls):
        calls.write_file(f"{worker.top}/lock", b"")

    def workers(self):
        return [((self.seed + number % 2) % len(self.hosts), functools.partial(self.work, role))
                for number, role in enumerate(["timed"] + RIVALS * ["rival"])]

    def work(self, role, worker):
        if role == "timed":
            signal.signal(signal.SIGALRM, lambda *_: None)
            signal.siginterrupt(signal.SIGALRM, False)
            signal.setitimer(signal.ITIMER_REAL, TIMER_SECONDS, TIMER_SECONDS)
        for _ in worker.ticks(0.01):
            # The rivals let a starved waiter through, so that it can report.
            if role == "timed" or self.overtaken.value < OVERTAKEN_MAX:
                with worker.turn(role) as calls:
                    self.hold(role, calls.open(f"{worker.top}/lock", os.O_RDWR), calls)

    def hold(self, role, descriptor, calls):
        calls(locks.lock, self.kind, descriptor)
        if role == "timed" and self.overtaken.value >= OVERTAKEN_MAX:
            calls.anomaly(STARVED, f"the others got the {self.kind} lock {self.overtaken.value} times")
        self.overtaken.value = 0 if role == "timed" else self.overtaken.value + 1
        time.sleep(HOLD_SECONDS)
        calls(locks.unlock, self.kind, descriptor)

    def losses(self, outage, turns):
        return [f"/{self.name}/lock"] if outage.fences() else []

    def excuses(self, kind, turn, outages):
        if kind == STARVED:
            return outages.silent(turn.host, turn)
        return kind.endswith(" EIO") and turn.call != "open" and turn.host in outages.fenced(turn)
