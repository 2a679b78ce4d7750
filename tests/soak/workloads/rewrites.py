"""One host keeps rewriting a status file, as the shell's `>` does. Readers on all hosts find it empty or whole."""
import os
import time

from .exact_reader import PAGE_BYTES, ExactReader
from .records import excerpt, label_of, record
from .workload import Workload

RECORD_BYTES = 40  # With changing sizes, ext4 too could pair an old page with a new size.
PERIOD_SECONDS = 2
WRITES_PER_TURN, READS_PER_TURN = 8, 5


class Rewrites(Workload):
    name = "rewrites"
    roles = ("rewrite", "read")

    def populate(self, worker, calls):
        calls.write_file(f"{worker.top}/status", b"")

    def workers(self):
        # Readers that share a page cache race with each other too, so they crowd on the writer's host and on one other.
        writer, other, third = ((self.seed + step) % len(self.hosts) for step in (1, 2, 3))
        return [(writer, self.rewrite)] + [(host, self.read) for host in (writer, writer, other, other, other, third)]

    def rewrite(self, worker):
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("rewrite") as calls:
                for _ in range(WRITES_PER_TURN):
                    calls.write_file(f"{worker.top}/status", record(calls.label, RECORD_BYTES), os.O_TRUNC)
                    time.sleep(0.001)

    def read(self, worker):
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("read") as calls:
                direct = worker.dice.random() < 0.2
                for _ in range(READS_PER_TURN):
                    reader = ExactReader(calls, f"{worker.top}/status", direct=direct)
                    if (data := reader.read(PAGE_BYTES, 0)) and not label_of(data):
                        calls.anomaly("bytes that nobody wrote", f"{reader}: {excerpt(data)}")
                    calls.close(reader.descriptor)
                    time.sleep(0.001)
