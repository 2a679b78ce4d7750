"""Large files written from beginning to end, and read so after all caches were emptied."""

import os

from processes import at_once

MIB = 1 << 20


def write_stream(path, mebibytes):
    """Writes what no compression makes smaller, and syncs it. Returns megabytes."""
    piece = os.urandom(MIB)
    with open(path, "xb", buffering=0) as file:
        for _ in range(mebibytes):
            file.write(piece)
        os.fsync(file.fileno())
    return mebibytes * MIB / 1e6


def read_stream(path):
    """Returns megabytes."""
    piece, total = bytearray(MIB), 0
    with open(path, "rb", buffering=0) as file:
        while size := file.readinto(piece):
            total += size
    return total / 1e6


def streams(stage):
    _streams(stage, 1, stage.scaled(512), "stream")


def streams_by_4(stage):
    _streams(stage, 4, stage.scaled(128), "streams")


def _streams(stage, processes, mebibytes, row):
    with stage.timed(f"{row}-write") as timing:
        timing.count = written = sum(at_once(processes, lambda i: write_stream(f"{stage.folder}/{i}", mebibytes)))
    for _ in stage.passes(f"{row}-read"):
        stage.cold()
        with stage.timed(f"{row}-read") as timing:
            timing.count = sum(at_once(processes, lambda i: read_stream(f"{stage.folder}/{i}")))
        if timing.count != written:
            raise RuntimeError(f"{written} MB were written, {timing.count} MB read")
