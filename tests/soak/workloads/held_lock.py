"""Each host keeps a lock on a file of its own and writes it, as QEMU does with an image.

Nobody else wants the file, so no outage may cost the lock or a write.
"""
import contextlib
import os

from . import locks
from .records import read_labels, record
from .workload import Workload, audited

RECORD_BYTES = 100
SYNC_SHARE = 0.2


class HeldLock(Workload):
    name = "held_lock"
    roles = ("write",)

    def populate(self, worker, calls):
        for host in self.hosts:
            calls.write_file(f"{worker.top}/{host}", b"")

    def work(self, worker):
        kind, image = locks.KINDS[(self.seed + worker.host) % len(locks.KINDS)], None
        for _ in worker.ticks(2, worker.host):
            with worker.turn("write") as calls:
                if image is None:
                    opened = calls.open(f"{worker.top}/{worker.host}", os.O_WRONLY | os.O_APPEND)
                    calls(locks.lock, kind, opened)
                    image = calls.keep(opened)
                calls.write(image, record(calls.label, RECORD_BYTES))
                if worker.dice.random() < SYNC_SHARE:
                    calls(os.fsync, image)
            if calls.turn.error and image is not None:
                with contextlib.suppress(OSError):
                    os.close(image)
                image = None
        if image is not None:
            self.release(kind, image, worker)

    def release(self, kind, image, worker):
        """Another host asks for the lock only now, because during an outage it would rightly get it."""
        with worker.turn("release") as calls:
            calls(os.fsync, image)
            rival = calls.open(f"{worker.tops[worker.other_host()]}/{worker.host}", os.O_WRONLY)
            with contextlib.suppress(BlockingIOError):
                calls(locks.try_lock, kind, rival)
                calls.anomaly("another host gets a lock that is held", kind)
            calls(os.close, image)

    def audit(self, worker):
        with worker.turn("audit") as calls:
            calls.facts["labels"] = [read_labels(calls, f"{worker.top}/{host}") for host in self.hosts]

    def check(self, turns, outages):
        if not (audit := audited(turns)):
            return
        for host, labels in enumerate(audit.facts["labels"]):
            found = set(labels)
            for turn in turns:
                if (turn.role, turn.host) == ("write", host) and not turn.error and turn.label not in found:
                    yield "a write is lost", turn, turn.label
            if labels != sorted(found, key=lambda label: int(label.partition(".")[2])):
                yield "writes are repeated or out of order", audit, f"in the file of host {host}"
