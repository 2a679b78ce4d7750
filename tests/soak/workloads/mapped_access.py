"""Loads and stores through a shared mapping."""
import mmap
import os


class MappedAccess:
    """The kernel copies to and from the mapping, so a failed page fault is an EFAULT instead of a deadly SIGBUS."""

    def __init__(self, calls, descriptor, *, size, offset=0, protection=mmap.PROT_READ | mmap.PROT_WRITE):
        self.calls = calls
        self.mapping = calls(mmap.mmap, descriptor, offset + size, mmap.MAP_SHARED, protection)
        self.view = memoryview(self.mapping)[offset:]
        self.scratch = os.memfd_create("scratch")

    def read(self):
        self.calls.turn.call = "a load from the mapping"
        done = 0
        while done < len(self.view):  # A fault in a later page first gives a short count.
            done += os.pwrite(self.scratch, self.view[done:], done)
        return os.pread(self.scratch, done, 0)

    def write(self, data):
        self.calls.turn.call = "a store to the mapping"
        os.pwrite(self.scratch, data, 0)
        done = 0
        while done < len(data):
            done += os.preadv(self.scratch, [self.view[done:]], done)

    def sync(self):
        self.calls(self.mapping.flush)

    def close(self):
        self.view.release()
        self.mapping.close()
        os.close(self.scratch)
