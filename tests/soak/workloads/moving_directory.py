"""All hosts race to rename one directory, each to a new name, and read the file in it.

Of the renames of one name exactly one succeeds. ENOENT is right only for a name that somebody has begun to rename.
"""
import contextlib
import os
import time

from .records import excerpt, record
from .workload import Workload, audited, share_directory

CONTENTS = record("contents", 100)
FIRST_NAME = "first"


class MovingDirectory(Workload):
    name = "moving_directory"
    roles = ("move",)

    def populate(self, worker, calls):
        calls(os.mkdir, f"{worker.top}/{FIRST_NAME}")
        calls.write_file(f"{worker.top}/{FIRST_NAME}/file", CONTENTS)
        share_directory(worker, calls)

    def work(self, worker):
        for _ in worker.ticks(3):
            with worker.turn("move") as calls:
                # A listing that meets a rename may show both names or neither.
                if names := calls(os.listdir, worker.top):
                    self.move(names[0], worker, calls)

    def move(self, name, worker, calls):
        calls.facts["missed"] = name
        with contextlib.suppress(FileNotFoundError):
            self.read(name, worker, calls)
            calls.facts.update(source=name, renaming=time.monotonic())
            calls(os.rename, f"{worker.top}/{name}", f"{worker.top}/{calls.label}")
            calls.facts.update(moved=True, missed=calls.label)
            self.read(calls.label, worker, calls)
            del calls.facts["missed"]

    def read(self, name, worker, calls):
        if (data := calls.read_file(f"{worker.top}/{name}/file")) != CONTENTS:
            calls.anomaly("the file has changed", excerpt(data))

    def audit(self, worker):
        with worker.turn("audit") as calls:
            calls.facts["names"] = calls(os.listdir, worker.top)
            for name in calls.facts["names"]:
                self.read(name, worker, calls)

    def check(self, turns, outages):
        # A rename that failed with another error than ENOENT may have happened.
        movers = [turn for turn in turns if "source" in turn.facts and ("moved" in turn.facts or turn.error)]
        leaves_at, moved = {}, set()
        for turn in sorted(movers, key=lambda turn: turn.facts["renaming"]):
            source = turn.facts["source"]
            leaves_at.setdefault(source, turn.facts["renaming"])
            if "moved" in turn.facts:
                if source in moved:
                    yield "two renames of one name succeed", turn, source
                moved.add(source)
        for turn in turns:
            if (name := turn.facts.get("missed")) and not turn.error and leaves_at.get(name, turn.end) >= turn.end:
                yield f"{turn.call} gives ENOENT for a name that is there", turn, name
        if audit := audited(turns):
            names = audit.facts["names"]
            if len(names) != 1 or names[0] in moved:
                yield "the directory has not just its last name", audit, str(names)
