"""Reads a file that another host is changing, in one of the two ways in which ChordFS promises exact results."""
import mmap
import os
import re
import time

PAGE_BYTES = 4096
# Without O_DIRECT the file must have been modified within 5 s before the open, and the kernel must be Linux 6.6 or later.
RECENT_SECONDS = 4
NEEDS_O_DIRECT = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 6)


class ExactReader:
    """It lives for one turn, and reads at most a page at a time."""

    def __init__(self, calls, path, *, direct):
        self.calls, self.direct = calls, direct or NEEDS_O_DIRECT
        if not self.direct:
            modified = calls(os.stat, path).st_mtime
            self.descriptor = calls.open(path, os.O_RDONLY)
            if time.time() - modified < RECENT_SECONDS:
                return
            calls.close(self.descriptor)
            self.direct = True
        self.descriptor = calls.open(path, os.O_RDONLY | os.O_DIRECT)

    def read(self, size, offset):
        if not self.direct:
            return self.calls(os.pread, self.descriptor, size, offset)
        skipped = offset % PAGE_BYTES
        with mmap.mmap(-1, 2 * PAGE_BYTES) as aligned:
            count = self.calls(os.preadv, self.descriptor, [aligned], offset - skipped)
            return aligned[:count][skipped:skipped + size]

    def __str__(self):
        return "with O_DIRECT" if self.direct else "without O_DIRECT"
