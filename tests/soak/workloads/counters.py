"""All hosts increment counters under locks of each kind, one through a shared mapping, and one whose file grows.

Each holder reads what the last one wrote. A fenced holder's write may be lost, but must never land after the next holder's.
"""
import contextlib
import functools
import os
import time

from . import locks
from .mapped_access import MappedAccess
from .records import excerpt, label_of, record
from .workload import Workload, audited

VALUE_BYTES, GROWN_BYTES = 64, 4096
FIRST_VALUE = "0"  # Later values are COUNT:TURN, so that each names its writer.
LOCK_OF = {kind: kind for kind in locks.KINDS} | {"mmap": "flock", "growing": "flock"}


class PlainAccess:
    def __init__(self, calls, descriptor):
        self.calls, self.descriptor = calls, descriptor

    def read(self):
        return self.calls(os.pread, self.descriptor, GROWN_BYTES, 0)

    def write(self, data):
        self.calls.write(self.descriptor, data, 0)

    def sync(self):
        self.calls(os.fsync, self.descriptor)

    def close(self):
        pass


class Counters(Workload):
    name = "counters"
    roles = tuple(LOCK_OF)

    def populate(self, worker, calls):
        for counter in self.roles:
            calls.write_file(f"{worker.top}/{counter}", record(FIRST_VALUE, VALUE_BYTES))

    def workers(self):
        return [(host, functools.partial(self.work, counter)) for host in self.hosts for counter in self.roles]

    def work(self, counter, worker):
        ending = "close"
        for _ in worker.ticks(1 if counter == "growing" else 3, counter):
            # Every other turn syncs, so that a loss is reported while the checker can still tie it to its outage.
            ending = worker.dice.choice(("unlock", "close")) if ending == "sync" else "sync"
            with worker.turn(counter) as calls:
                self.increment(counter, ending, worker, calls)
            if calls.turn.error:
                ending = "close"

    def increment(self, counter, ending, worker, calls):
        descriptor = calls.open(f"{worker.top}/{counter}", os.O_RDWR)
        calls(locks.lock, LOCK_OF[counter], descriptor)
        calls.facts["locked"] = time.monotonic()
        access = MappedAccess(calls, descriptor, size=VALUE_BYTES) if counter == "mmap" else PlainAccess(calls, descriptor)
        with contextlib.closing(access):
            data = access.read()
            if not (old := label_of(data)):
                calls.anomaly("a counter is garbled", excerpt(data))
            new = f"{int((old or FIRST_VALUE).partition(':')[0]) + 1}:{calls.label}"
            calls.facts.update(old=old, new=new)
            access.write(record(new, min(len(data) + 1, GROWN_BYTES) if old and counter == "growing" else VALUE_BYTES))
            worker.await_outage()
            calls.facts["held"] = time.monotonic()
            if ending == "sync":
                access.sync()
            if ending != "close":
                calls(locks.unlock, LOCK_OF[counter], descriptor)
        # An unlock promises durability too, but not for the pages of a mapping.
        calls.facts["durable"] = ending == "sync" or ending == "unlock" and counter != "mmap"

    def audit(self, worker):
        with worker.turn("audit") as calls:
            for counter in self.roles:
                calls.facts[counter] = label_of(calls.read_file(f"{worker.top}/{counter}"))

    def losses(self, outage, turns):
        return [f"/{self.name}/{counter}" for counter in self.roles if outage.fences()]

    def excuses(self, kind, turn, outages):
        # The other hosts keep asking for the lock, so a long outage fences its holder. A new descriptor must work.
        return kind.endswith((" EIO", "mapping gives EFAULT")) and turn.call != "open" and turn.host in outages.fenced(turn)

    def check(self, turns, outages):
        for counter in self.roles:
            writers = [turn for turn in turns if turn.role == counter and "new" in turn.facts]
            yield from check_counter(counter, writers, audited(turns), outages)


def check_counter(counter, writers, audit, outages):
    """The increments that must have happened form a chain. Those with an unknown outcome may be links in between."""
    certain, old_of_uncertain = [], {}
    for turn in writers:
        if not turn.error and (turn.facts["durable"] or turn.host not in outages.fenced(turn)):
            certain.append(turn)
        else:
            old_of_uncertain[turn.facts["new"]] = turn.facts["old"]

    def check_read(turn, value, expected):
        origin = value
        while origin in old_of_uncertain:
            origin = old_of_uncertain[origin]
        if origin != expected:
            kind = "a fenced write landed after the next holder's" if value in old_of_uncertain else "an increment is lost"
            yield kind, turn, f"{counter} has {value} after {expected}"

    latest, held_until = FIRST_VALUE, 0.0
    for turn in sorted(certain, key=lambda turn: turn.facts["locked"]):
        if turn.facts["locked"] < held_until:
            yield "a lock has two holders", turn, f"the other wrote {latest}"
        yield from check_read(turn, turn.facts["old"], latest)
        latest, held_until = turn.facts["new"], turn.facts["held"]
    if audit:
        yield from check_read(audit, audit.facts[counter], latest)
