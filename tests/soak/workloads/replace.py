"""All hosts publish one cache entry: each writes it in a private directory, and renames it into the shared one.

No call may fail, and a reader gets a whole version that had not been replaced when its turn began.
"""
import bisect
import itertools
import math
import os
import time

from .records import excerpt, label_of, record
from .workload import Workload, share_directory

RECORD_BYTES = 200
FIRST_VERSION = "first"


class Replace(Workload):
    name = "replace"
    roles = ("publish",)

    def populate(self, worker, calls):
        for host in self.hosts:
            calls(os.mkdir, f"{worker.tops[host]}/private{host}")
        calls.write_file(f"{worker.top}/entry", record(FIRST_VERSION, RECORD_BYTES))
        share_directory(worker, calls)

    def work(self, worker):
        for _ in worker.ticks(2):
            with worker.turn("publish") as calls:
                source = f"{worker.top}/private{worker.host}/{calls.label}"
                calls.write_file(source, record(calls.label, RECORD_BYTES))
                worker.await_outage()
                calls.facts["renaming"] = time.monotonic()
                calls(os.rename, source, f"{worker.top}/entry")
                calls.facts["renamed"] = time.monotonic()
                self.read(worker, calls)

    def read(self, worker, calls):
        data = calls.read_file(f"{worker.top}/entry")
        if version := label_of(data):
            calls.facts["read"] = version
        else:
            calls.anomaly("the entry is not whole", excerpt(data))

    def audit(self, worker):
        with worker.turn("audit") as calls:
            self.read(worker, calls)
            calls.facts["sources"] = [name for host in self.hosts for name in calls(os.listdir, f"{worker.top}/private{host}")]

    def check(self, turns, outages):
        # A rename that failed may take effect at any time.
        renamed_at = {turn.label: turn.facts.get("renamed", math.inf) for turn in turns if "renaming" in turn.facts}
        renamed_at[FIRST_VERSION] = 0.0
        renames = sorted((turn.facts["renamed"], turn.facts["renaming"]) for turn in turns if "renamed" in turn.facts)
        latest_begins = [0.0, *itertools.accumulate((begin for _, begin in renames), max)]
        for turn in turns:
            for source in turn.facts.get("sources", ()):
                if renamed_at.get(source, math.inf) < math.inf:
                    yield "a renamed file keeps its old name", turn, source
            if not (version := turn.facts.get("read")):
                continue
            own_rename = turn.facts.get("renaming", 0.0)
            if version not in renamed_at:
                yield "a version that nobody published", turn, version
            elif renamed_at[version] < max(own_rename, latest_begins[bisect.bisect(renames, (turn.begin,))]):
                yield "a replaced version is read", turn, version
