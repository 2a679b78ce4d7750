"""Each host locks its slice of an array, writes it through a shared mapping, syncs and unlocks, as with numpy.memmap.

Neighbours share a page but no byte, so a slice must keep what its own host has synced.
"""
import contextlib
import fcntl
import os
import time

from .mapped_access import MappedAccess
from .records import excerpt, label_of, record
from .workload import Workload, audited

SLICE_BYTES = 1501
ARRAYS = 8  # A mount that remembers a mapped write of a file locks it alone, so one array would race only once.
FIRST_LABEL = "0"


def contents(data):
    return label_of(data) or excerpt(data)


class Slices(Workload):
    name = "slices"
    roles = ("fill",)

    def populate(self, worker, calls):
        for array in range(ARRAYS):
            calls.write_file(f"{worker.top}/{array}", record(FIRST_LABEL, SLICE_BYTES) * len(self.hosts))

    def work(self, worker):
        offset = worker.host * SLICE_BYTES
        for tick in worker.ticks(3):
            with worker.turn("fill") as calls:
                descriptor = calls.open(f"{worker.top}/{tick % ARRAYS}", os.O_RDWR)
                calls(fcntl.lockf, descriptor, fcntl.LOCK_EX, SLICE_BYTES, offset)
                with contextlib.closing(MappedAccess(calls, descriptor, size=SLICE_BYTES, offset=offset)) as access:
                    calls.facts.update(array=tick % ARRAYS, old=contents(access.read()))
                    access.write(record(calls.label, SLICE_BYTES))
                    time.sleep(0.2)  # The neighbours dirty their copies of the page meanwhile.
                    worker.await_outage()
                    access.sync()
                    calls(fcntl.lockf, descriptor, fcntl.LOCK_UN, SLICE_BYTES, offset)

    def audit(self, worker):
        with worker.turn("audit") as calls:
            arrays = [calls.read_file(f"{worker.top}/{array}") for array in range(ARRAYS)]
            calls.facts["slices"] = [[contents(data[host * SLICE_BYTES:][:SLICE_BYTES]) for host in self.hosts]
                                     for data in arrays]

    def losses(self, outage, turns):
        return [f"/{self.name}/{turn.facts['array']}" for turn in turns if "array" in turn.facts]

    def excuses(self, kind, turn, outages):
        # The other hosts write the file too, so an outage of any length may cost dirty data. A new descriptor must work.
        return kind.endswith((" EIO", "mapping gives EFAULT")) and turn.call != "open" and outages.silent(turn.host, turn)

    def check(self, turns, outages):
        synced = {(array, host): FIRST_LABEL for array in range(ARRAYS) for host in self.hosts}

        def check_read(turn, array, host, found):
            if (expected := synced[array, host]) and found != expected:
                yield "synced bytes are lost", turn, f"slice {host} of array {array} has {found} after {expected}"

        for turn in turns:
            if "array" in turn.facts:
                yield from check_read(turn, turn.facts["array"], turn.host, turn.facts["old"])
                synced[turn.facts["array"], turn.host] = None if turn.error else turn.label
        if audit := audited(turns):
            for array, host in synced:
                yield from check_read(audit, array, host, audit.facts["slices"][array][host])
