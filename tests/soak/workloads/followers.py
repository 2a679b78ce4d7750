"""One host adds a record to a file and then counts it in the header, as HDF5 does for live readers. The others follow.

A record that the header counts must be readable, and so must the size that fstat gives, by any call.
Nobody else writes the file, so no outage may cost a write.
"""
import contextlib
import mmap
import multiprocessing
import os
import time

from .exact_reader import ExactReader
from .mapped_access import MappedAccess
from .records import excerpt, label_of, read_labels, record
from .workload import Workload

RECORD_BYTES = 400  # The header is record 0, and its label is the count.
PERIOD_SECONDS = 2
WRITES_PER_TURN, READS_PER_TURN = 12, 4
STALE = "the header is older than a write that has returned"


def by_mmap(worker, calls, descriptor, size, offset):
    with contextlib.closing(MappedAccess(calls, descriptor, size=size, offset=offset, protection=mmap.PROT_READ)) as access:
        return access.read()


def by_sendfile(worker, calls, descriptor, size, offset):
    with open(os.memfd_create("sent"), "rb") as sent:
        return os.pread(sent.fileno(), calls(os.sendfile, sent.fileno(), descriptor, offset, size), 0)


def by_copy_file_range(worker, calls, descriptor, size, offset):
    copy = calls.open(f"{worker.top}/copy{worker.host}", os.O_RDWR | os.O_CREAT)
    return calls(os.pread, copy, calls(os.copy_file_range, descriptor, copy, size, offset, 0), 0)


class Followers(Workload):
    name = "followers"
    roles = ("grow", "follow")

    def __init__(self, hosts, seed):
        super().__init__(hosts, seed)
        self.writer = seed % hosts
        self.count = multiprocessing.RawValue("q")

    def populate(self, worker, calls):
        calls.write_file(f"{worker.top}/data", record(0, RECORD_BYTES))
        calls(os.utime, f"{worker.top}/data", (0, 0))  # So the first descriptors read through the page cache.

    def workers(self):
        return [(host, self.grow if host == self.writer else self.follow) for host in self.hosts]

    def grow(self, worker):
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("grow") as calls:
                data = calls.open(f"{worker.top}/data", os.O_RDWR)
                for _ in range(WRITES_PER_TURN):
                    count = self.count.value + 1
                    calls.write(data, record(count, RECORD_BYTES), count * RECORD_BYTES)
                    calls.write(data, record(count, RECORD_BYTES), 0)
                    self.count.value = count
                    worker.await_outage()
                    time.sleep(0.002)

    def follow(self, worker):
        cached = None
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("follow") as calls:
                cached = cached or calls(os.open, f"{worker.top}/data", os.O_RDONLY)
                self.check_end(cached, calls)
                reader = ExactReader(calls, f"{worker.top}/data", direct=worker.dice.random() < 0.2)
                for _ in range(READS_PER_TURN):
                    self.read_last(reader, calls)
                    self.reach_size(worker, calls)
                    worker.await_outage()

    @staticmethod
    def check_end(descriptor, calls):
        """Through the page cache only the true end is promised."""
        label = label_of(calls(os.pread, descriptor, RECORD_BYTES, 0))
        if label and len(calls(os.pread, descriptor, RECORD_BYTES, int(label) * RECORD_BYTES)) < RECORD_BYTES:
            calls.anomaly("a false end of file", f"through the page cache, record {label}")

    @staticmethod
    def reach_size(worker, calls):
        """These calls end at the size that the kernel has, without asking the mount."""
        fetch = worker.dice.choice((by_mmap, by_sendfile, by_copy_file_range))
        descriptor = calls.open(f"{worker.top}/data", os.O_RDONLY)
        if (last := calls(os.fstat, descriptor).st_size // RECORD_BYTES - 1) > 0:
            if (data := fetch(worker, calls, descriptor, RECORD_BYTES, last * RECORD_BYTES)) != record(last, RECORD_BYTES):
                calls.anomaly(f"bytes below the size of fstat are missing {fetch.__name__}", f"record {last}: {excerpt(data)}")
        calls.close(descriptor)

    def read_last(self, reader, calls):
        written = self.count.value
        header = reader.read(RECORD_BYTES, 0)
        if len(header) < RECORD_BYTES or 0 in header:
            calls.anomaly("the header is damaged", f"{reader}: {excerpt(header)}")
        if not (label := label_of(header)):
            return  # On ext4 too, a read may see a part of an overwrite.
        if int(label) < written:
            calls.anomaly(STALE, f"{reader}: {label} after {written}")
        if int(label) > 0 and (data := reader.read(RECORD_BYTES, int(label) * RECORD_BYTES)) != record(label, RECORD_BYTES):
            kind = "a false end of file" if len(data) < RECORD_BYTES else "bytes that nobody wrote"
            calls.anomaly(kind, f"{reader}, record {label}: {excerpt(data)}")

    def audit(self, worker):
        with worker.turn("audit") as calls:
            count = self.count.value
            if read_labels(calls, f"{worker.top}/data") != [str(number) for number in (count, *range(1, count + 1))]:
                calls.anomaly("a write is lost", f"the file should have {count} records")

    def excuses(self, kind, turn, outages):
        return kind == STALE and outages.silent(self.writer, turn)  # Its dirty data cannot be recalled.
