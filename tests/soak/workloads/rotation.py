"""A service appends to its log, `tail -f` follows on the same host, and another host empties the log, as copytruncate does."""
import os
import time

from .records import excerpt, record
from .workload import Workload

RECORD_BYTES, READ_BYTES = 100, 8192
PERIOD_SECONDS, BURST_SECONDS = 2, 0.3


def burst(pause):
    end = time.monotonic() + BURST_SECONDS
    while True:
        time.sleep(pause)
        yield
        if time.monotonic() >= end:
            return


class Rotation(Workload):
    name = "rotation"
    roles = ("log", "tail", "rotate")

    def populate(self, worker, calls):
        calls.write_file(f"{worker.top}/log", b"")
        calls(os.utime, f"{worker.top}/log", (0, 0))  # A recent change alone would let the follower bypass the page cache.

    def workers(self):
        service, other = ((self.seed + step) % len(self.hosts) for step in (4, 5))
        return [(service, self.tail), (service, self.log), (other, self.rotate)]

    def log(self, worker):
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("log") as calls:
                log = calls.open(f"{worker.top}/log", os.O_WRONLY | os.O_APPEND)
                for _ in burst(0.002):
                    calls.write(log, record(calls.label, RECORD_BYTES))

    def tail(self, worker):
        # Before Linux 6.6 the mount knows a follower only by its name.
        with open("/proc/self/comm", "w") as name:
            name.write("tail")
        log, offset = os.open(f"{worker.top}/log", os.O_RDONLY), 0
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("tail") as calls:
                for _ in burst(0.003):
                    if 0 in (data := calls(os.pread, log, READ_BYTES, offset)):
                        calls.anomaly("bytes that nobody wrote", excerpt(data))
                    offset += len(data)
                    if calls(os.fstat, log).st_size < offset:
                        offset = 0

    def rotate(self, worker):
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("rotate") as calls:
                for _ in burst(0.04):
                    calls(os.truncate, f"{worker.top}/log", 0)
