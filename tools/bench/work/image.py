"""A disk image is read in order, as by a backup, after its guest has overwritten it at random places."""

import os
import random

from stage import Stage
from work.streams import MIB, read_stream, write_stream

_PAGE_BYTES = 4096
_OVERWRITES_PER_GIB = 100_000
_OVERWRITES_PER_FSYNC = 100


def image(stage: Stage) -> None:
    path, mebibytes, chance = stage.folder / "image", stage.scaled(1024), random.Random(1)
    megabytes = write_stream(path, mebibytes)
    with open(path, "r+b", buffering=0) as file:
        for number in range(1, mebibytes * _OVERWRITES_PER_GIB // 1024 + 1):
            os.pwrite(file.fileno(), chance.randbytes(_PAGE_BYTES), chance.randrange(0, mebibytes * MIB, _PAGE_BYTES))
            if number % _OVERWRITES_PER_FSYNC == 0:
                os.fsync(file.fileno())
    for row in ("image-read", "image-reread"):
        # A mount may defragment what it has written or read, and unmounting would interrupt that.
        stage.wait_until_idle()
        stage.cold()
        with stage.timed(row) as timing:
            timing.count = read_stream(path)
        if timing.count != megabytes:
            raise RuntimeError(f"the image has {megabytes} MB, but {timing.count} MB were read")
