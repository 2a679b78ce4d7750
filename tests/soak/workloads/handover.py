"""One host writes under a lock and closes the file. Right then another host gets the lock without waiting, and the data."""
import functools
import os

from . import locks
from .records import excerpt, record
from .workload import Workload

VALUE_BYTES = 64
STALE = "the next holder misses the last write"


class Handover(Workload):
    name = "handover"
    roles = locks.KINDS

    def populate(self, worker, calls):
        for kind in self.roles:
            calls.write_file(f"{worker.top}/{kind}", b"")

    def workers(self):
        return [((self.seed + 2 * index) % len(self.hosts), functools.partial(self.work, kind))
                for index, kind in enumerate(self.roles)]

    def work(self, kind, worker):
        pair = [worker.host, (worker.host + 1) % len(self.hosts)]
        for _ in worker.ticks(2, kind):
            worker.dice.shuffle(pair)
            with worker.turn(kind) as calls:
                calls.facts["pair"] = pair
                giver, taker = (calls.open(f"{worker.tops[host]}/{kind}", os.O_RDWR) for host in pair)
                value = record(calls.label, VALUE_BYTES)
                calls(locks.lock, kind, giver)
                calls.write(giver, value, 0)
                calls.close(giver)
                calls(locks.try_lock, kind, taker)
                if (data := calls(os.pread, taker, VALUE_BYTES, 0)) != value:
                    calls.anomaly(STALE, f"{excerpt(data)} instead of {calls.label}")

    def losses(self, outage, turns):
        return [f"/{self.name}/{kind}" for kind in self.roles if outage.fences()]

    def excuses(self, kind, turn, outages):
        if turn.role not in self.roles:
            return False
        giver, taker = turn.facts["pair"]
        if kind == "try_lock gives EAGAIN":
            return outages.silent(giver, turn)  # close(2) does not wait until the ring knows of the release.
        if kind == STALE:
            return giver in outages.fenced(turn)
        return kind.endswith(" EIO") and turn.call != "open" and bool({giver, taker} & outages.fenced(turn))
