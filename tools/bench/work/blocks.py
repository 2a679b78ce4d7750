"""Small reads and writes at random places of a large file."""

import mmap
import os
import random

from processes import at_once
from work.streams import MIB, write_stream

_KIB = 1024
_DEPTH = 32


def _read_direct(stage, path, places):
    # With O_DIRECT, because the kernel limits how many buffered reads of a FUSE mount are in flight.
    with open(os.open(path, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as file, mmap.mmap(-1, 4 * _KIB) as aligned:
        return stage.repeat(lambda place: os.preadv(file.fileno(), [aligned], place), places, 3)


def blocks(stage):
    path = f"{stage.folder}/file"
    size = stage.scaled(256) * MIB
    write_stream(path, size // MIB)
    chance = random.Random(1)

    def places(length):
        """All of them, each once, so that no read finds what an earlier one has brought."""
        return chance.sample(range(0, size, length), size // length)

    for row, length in (("random-read-4k", 4 * _KIB), ("random-read-128k", 128 * _KIB)):
        for _ in stage.passes(row):
            stage.cold()
            file = os.open(path, os.O_RDONLY)
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_RANDOM)  # As databases do: the kernel does not read ahead.
            piece = bytearray(length)
            with stage.timed(row) as timing:
                timing.count = stage.repeat(lambda place: os.preadv(file, [piece], place), places(length), 3)
            os.close(file)

    for _ in stage.passes("random-read-4k-by-32"):
        stage.cold()
        shuffled = places(4 * _KIB)
        with stage.timed("random-read-4k-by-32") as timing:
            timing.count = sum(at_once(_DEPTH, lambda i: _read_direct(stage, path, shuffled[i::_DEPTH])))

    piece = os.urandom(4 * _KIB)
    file = os.open(path, os.O_WRONLY)

    def write_and_sync(place):
        os.pwrite(file, piece, place)
        os.fsync(file)

    with stage.timed("random-write-fsync") as timing:
        timing.count = stage.repeat(write_and_sync, places(4 * _KIB), 3)
    with stage.timed("random-write") as timing:
        timing.count = stage.repeat(lambda place: os.pwrite(file, piece, place), places(4 * _KIB), 3)
        os.fsync(file)
    os.close(file)
