"""How long after a file was overwritten and closed another mount reads the old contents still."""

import itertools
import time

from work.files import read


def overwrites(stage):
    here, there = (folder / "file" for folder in stage.folders(2))
    waited = 0.0

    def write(text):
        """Writes the file here, and returns how long the other mount takes to show it."""
        here.write_bytes(text)
        start = time.monotonic()
        while not there.exists() or read(there) != text:
            if time.monotonic() - start > 30:
                raise RuntimeError("another mount does not see an overwrite within 30 s")
        return time.monotonic() - start

    def once(i):
        nonlocal waited
        waited += write(b"%09d" % i)

    write(b"the first")  # The other mount has read the file before it changes, and may remember it.
    with stage.timed("seen") as timing:
        timing.count = stage.repeat(once, itertools.count(), 4)
        timing.seconds = waited
