"""Writes that are so small that the flushes of a slow disk bound them."""

import itertools
import os

from stage import Stage
from work.files import create


def small_writes(stage: Stage) -> None:
    contents = os.urandom(30_000)
    with stage.timed("create-30k") as timing:
        timing.count = stage.repeat(lambda number: create(f"{stage.folder}/{number}", contents), itertools.count(), 3)

    record = os.urandom(32 << 10)
    with open(stage.folder / "log", "ab", buffering=0) as log:
        def append(_: int) -> None:
            log.write(record)
            os.fsync(log.fileno())

        with stage.timed("append-fsync") as timing:
            timing.count = stage.repeat(append, itertools.count(), 3)
