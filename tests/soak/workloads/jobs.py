"""A host finishes a job by renaming its file and then its directory. Another host, which has looked before, opens the result."""
import os
import time

from worker import KERNEL_CACHE_SECONDS

from .records import excerpt, record
from .workload import Workload

RECORD_BYTES = 100
STALE = "another host does not see the job as it is"


class Jobs(Workload):
    name = "jobs"
    roles = ("finish",)

    def populate(self, worker, calls):
        for host in self.hosts:
            calls(os.mkdir, f"{worker.tops[host]}/{host}")

    def work(self, worker):
        for _ in worker.ticks(3.5, worker.host):
            with worker.turn("finish") as calls:
                own, seen = (f"{worker.tops[host]}/{worker.host}/{calls.label}" for host in (worker.host, worker.other_host()))
                result = record(calls.label, RECORD_BYTES)
                calls(os.mkdir, f"{own}.tmp")
                calls.write_file(f"{own}.tmp/out.part", result)
                self.expect(calls, f"{seen}.tmp/out.part", result)
                worker.await_outage()
                calls(os.rename, f"{own}.tmp/out.part", f"{own}.tmp/out")
                calls(os.rename, f"{own}.tmp", own)
                time.sleep(KERNEL_CACHE_SECONDS)
                self.expect(calls, f"{seen}/out", result)
                self.expect(calls, f"{seen}.tmp/out.part", None)
                calls(os.unlink, f"{own}/out")
                calls(os.rmdir, own)

    def expect(self, calls, path, expected):
        if (data := calls.read_file_if_there(path)) != expected:
            calls.anomaly(STALE, f"{path}: {'ENOENT' if data is None else excerpt(data)}")

    def excuses(self, kind, turn, outages):
        return kind == STALE and outages.silent(turn.host, turn)  # Its journal cannot be recalled.
