"""Each host writes batches of result files in a directory of its own, which another host only lists.

Listing is no conflict, so no outage may cost a file: after `sync MOUNTPOINT` all are there for every host.
"""
import os
import time

from worker import HostState

from .records import excerpt, record
from .workload import Workload

FILES_PER_BATCH = 4
RECORD_BYTES = 100
LISTING_TICKS = 4  # Outside of outages. Each listing recalls the delegation, and without one nothing is written back.


class Results(Workload):
    name = "results"
    roles = ("write", "sync", "verify", "list")

    def populate(self, worker, calls):
        for host in self.hosts:
            calls(os.mkdir, f"{worker.tops[host]}/{host}")

    def workers(self):
        return [(host, function) for host in self.hosts for function in (self.produce, self.watch)]

    def produce(self, worker):
        for _ in worker.ticks(3.5, worker.host):
            with worker.turn("write") as calls:
                batch, closed = f"{worker.host}/{calls.turn.number}", {}
                calls(os.mkdir, f"{worker.top}/{batch}")
                for index in range(FILES_PER_BATCH):
                    path, contents = f"{batch}/{index}", record(f"{calls.label}.{index}", RECORD_BYTES)
                    calls.write_file(f"{worker.top}/{path}", contents)
                    closed[path] = contents
                    worker.await_outage()
                    time.sleep(0.1)
            if closed and self.sync(worker):
                self.verify(closed, worker)

    def sync(self, worker):
        while not worker.board.stopping.value:
            with worker.turn("sync") as calls:
                calls(os.fsync, calls.open(os.path.dirname(worker.top), os.O_RDONLY))
            if not calls.turn.error:
                return True
            time.sleep(0.5)
        return False

    def verify(self, files, worker):
        top = worker.tops[worker.other_host()]
        with worker.turn("verify") as calls:
            for path, contents in files.items():
                if (data := calls.read_file_if_there(f"{top}/{path}")) != contents:
                    calls.anomaly("a closed file is lost", f"{path}: {'ENOENT' if data is None else excerpt(data)}")

    def watch(self, worker):
        owner = (worker.host + 1) % len(self.hosts)
        for tick in worker.ticks(1, worker.host):
            state = worker.board.states[owner]
            if state == HostState.OUT or state == HostState.WELL and tick % LISTING_TICKS == 0:
                with worker.turn("list") as calls:
                    if batches := calls(os.listdir, f"{worker.top}/{owner}"):
                        calls(os.listdir, f"{worker.top}/{owner}/{max(batches, key=int)}")

    def excuses(self, kind, turn, outages):
        # The mount point reports the losses of all workloads.
        return kind == "fsync gives EIO" and outages.silent(turn.host, turn)
