"""Makes the syncs of the servers slower, as on spinning disks, by a preloaded library."""

import contextlib
import os
import pathlib
from collections.abc import Iterator

from processes import run

COMPILER = "cc"
_SOURCE = """\
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int file) { usleep(DELAY); return syscall(SYS_fsync, file); }
int fdatasync(int file) { usleep(DELAY); return syscall(SYS_fdatasync, file); }
"""


@contextlib.contextmanager
def delayed_syncs(folder: pathlib.Path, seconds: float) -> Iterator[None]:
    """Each fsync and fdatasync of a program that is started in this context takes so much longer."""
    if seconds:
        source, library = folder / "slow_sync.c", folder / "slow_sync.so"
        source.write_text(_SOURCE, encoding="ascii")
        run(COMPILER, "-shared", "-fPIC", f"-DDELAY={round(seconds * 1e6)}", "-o", library, source)
        os.environ["LD_PRELOAD"] = str(library)
    yield
    if seconds:
        del os.environ["LD_PRELOAD"]
