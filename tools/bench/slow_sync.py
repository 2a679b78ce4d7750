"""Makes the syncs of the servers slower, as on spinning disks, by preloading slow_sync.c."""

import contextlib
import os
import pathlib
import struct
from collections.abc import Iterator

from processes import run

COMPILER = "cc"
_COUNTER = struct.Struct("Q")


class SlowDisks:
    """Each fsync and fdatasync takes `sync_delay` seconds longer. Each sync then waits for a flush of `flush_time` seconds."""

    def __init__(self, folder: pathlib.Path, *, sync_delay: float, flush_time: float) -> None:
        self._library, self._counter = folder / "slow_sync.so", folder / "flushes"
        self._sync_delay, self._flush_time = sync_delay, flush_time

    @contextlib.contextmanager
    def preloaded(self) -> Iterator[None]:
        """Each program that is started in this context gets a slow disk of its own."""
        if not self._sync_delay and not self._flush_time:
            yield
            return
        self._counter.write_bytes(_COUNTER.pack(0))
        run(COMPILER, "-shared", "-fPIC", "-pthread", f"-DDELAY_US={round(self._sync_delay * 1e6)}",
            f"-DFLUSH_US={round(self._flush_time * 1e6)}", f'-DCOUNTER="{self._counter}"', "-o", self._library,
            pathlib.Path(__file__).with_suffix(".c"))
        os.environ["LD_PRELOAD"] = str(self._library)
        try:
            yield
        finally:
            del os.environ["LD_PRELOAD"]

    def flushes(self) -> int:
        """Returns how many flushes all disks have finished."""
        return int(_COUNTER.unpack(self._counter.read_bytes())[0])
