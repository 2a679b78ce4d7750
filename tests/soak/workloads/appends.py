"""All hosts append records to one log. Each synced record is there once, in one piece, and in the order of time.

Some appenders can also read, as with "a+", and some use asynchronous I/O with O_DSYNC in place of fsync.
Followers get the bytes that the file has in the end.
"""
import collections
import os
import time
import zlib

from . import aio
from .records import excerpt, read_labels, record
from .workload import Workload, audited

RECORD_BYTES = (40, 40, 300, 5000)
PERIOD_SECONDS = 3
RECORDS_PER_TURN, READS_PER_TURN = 3, 20
READ_BYTES = 1 << 16


def labels_of(turn_label):
    return [f"{turn_label}.{index}" for index in range(RECORDS_PER_TURN)]


def write(descriptor, data):
    """A turn reports its errors under this name."""
    return aio.pwrite(descriptor, data, 0)


class Appends(Workload):
    name = "appends"
    roles = ("append", "follow")

    def populate(self, worker, calls):
        calls.write_file(f"{worker.top}/log", b"")

    def workers(self):
        return [(host, self.follow) for host in self.hosts[::2]] + super().workers()

    def work(self, worker):
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("append") as calls:
                is_direct = worker.dice.random() < 0.2
                flags = worker.dice.choice((os.O_WRONLY, os.O_RDWR)) | (os.O_DIRECT | os.O_DSYNC if is_direct else 0)
                log = calls.open(f"{worker.top}/log", flags | os.O_APPEND)
                for label in labels_of(calls.label):
                    data = record(label, worker.dice.choice(RECORD_BYTES))
                    if not is_direct:
                        calls.write(log, data)
                    elif calls(write, log, data) != len(data):
                        calls.anomaly("a short write")
                    worker.await_outage()
                if not is_direct:
                    calls(os.fsync, log)

    def follow(self, worker):
        log, offset = os.open(f"{worker.top}/log", os.O_RDONLY), 0
        for _ in worker.ticks(PERIOD_SECONDS):
            with worker.turn("follow") as calls:
                for _ in range(READS_PER_TURN):
                    if data := calls(os.pread, log, READ_BYTES, offset):
                        calls.facts.setdefault("reads", []).append((offset, len(data), zlib.crc32(data), excerpt(data)))
                        offset += len(data)
                    time.sleep(0.002)

    def audit(self, worker):
        with worker.turn("audit") as calls:
            calls.facts["labels"] = read_labels(calls, f"{worker.top}/log")
            calls.facts["text"] = calls.read_file(f"{worker.top}/log").decode("latin-1")

    def losses(self, outage, turns):
        return [f"/{self.name}/log"]

    def excuses(self, kind, turn, outages):
        # The other hosts keep writing the file, so an outage of any length may cost dirty data.
        return kind in ("write gives EIO", "fsync gives EIO", "close gives EIO") and outages.silent(turn.host, turn)

    def check(self, turns, outages):
        if not (audit := audited(turns)):
            return
        yield from check_followers(turns, audit.facts["text"].encode("latin-1"), outages)
        written = {label: turn for turn in turns if turn.role == "append" for label in labels_of(turn.label)}
        found = collections.Counter(audit.facts["labels"])
        for label, turn in written.items():
            if found[label] > 1:
                yield "a record is there twice", turn, label
            elif not found[label] and not turn.error:
                yield "a synced record is lost", turn, label
        latest_begin, last_index = 0.0, {}
        for label in found:
            if not (turn := written.get(label)):
                yield "a record that nobody wrote", audit, label
            elif not turn.error:
                index = labels_of(turn.label).index(label)
                if turn.end < latest_begin or index < last_index.get(turn.label, 0):
                    yield "a record stands behind a later one", turn, label
                latest_begin, last_index[turn.label] = max(latest_begin, turn.begin), index


def check_followers(turns, text, outages):
    for turn in turns:
        for offset, size, checksum, detail in turn.facts.get("reads", ()):
            # An outage moves a host's dirty records, which its follower has seen, behind those of the others.
            if zlib.crc32(text[offset:offset + size]) != checksum and not outages.silent(turn.host, turn):
                yield "a follower gets other bytes than the file has", turn, f"at {offset}: {detail}"
