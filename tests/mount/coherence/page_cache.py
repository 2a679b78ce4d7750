"""The parts of page_cache.sh: page_cache.py PART FILE SAME-FILE-ON-ANOTHER-MOUNT [ARGUMENT...]"""
import concurrent.futures
import contextlib
import fcntl
import mmap
import multiprocessing
import os
import pathlib
import re
import signal
import sys
import threading
import time

from waiting import wait_until

MIB = 1 << 20
SLICE_BYTES, LARGE_SLICE_BYTES = 5001, 60_000_001
REWRITES = 200


def make_array(path, size):
    with open(path, "wb") as file:
        file.write(b"." * size)
        os.fsync(file)


def lock_slice(file, number, operation=fcntl.LOCK_EX):
    fcntl.lockf(file, operation, SLICE_BYTES, number * SLICE_BYTES)


@contextlib.contextmanager
def dirty_slices(here, there, size, first):
    """This host has the middle one of three slices. The body runs between the stores and their msync.

    The msync of the `first` host can recall the other's pages, so either order may make this host the last to write.
    """
    make_array(there, size)
    with open(here, "r+b", 0) as mine, open(there, "r+b", 0) as theirs:
        owners = (theirs, mine, theirs)
        for number, file in enumerate(owners):
            lock_slice(file, number)
        with mmap.mmap(mine.fileno(), MIB) as middle, mmap.mmap(theirs.fileno(), MIB) as outer:
            outer[:SLICE_BYTES] = outer[2 * SLICE_BYTES:3 * SLICE_BYTES] = b"o" * SLICE_BYTES
            middle[SLICE_BYTES:2 * SLICE_BYTES] = b"m" * SLICE_BYTES
            yield mine
            for mapping in (middle, outer) if first == "here" else (outer, middle):
                mapping.flush()
            for number, file in enumerate(owners):
                lock_slice(file, number, fcntl.LOCK_UN)
    for path in (here, there):
        with open(path, "rb") as file:
            lost = [SLICE_BYTES - file.read(SLICE_BYTES).count(byte) for byte in b"omo"]
        assert not any(lost), f"bytes lost in the slices of {path}: {lost}"


def slices_outlive_worker(here, there, first, supervisor):
    # No program may be started while the pages are dirty: it would close its copy of the descriptor, and so write them back.
    with os.popen(f"pgrep -n -P {supervisor}") as found:
        worker = int(found.read())
    with dirty_slices(here, there, MIB, first) as file:
        os.kill(worker, signal.SIGKILL)
        wait_until("the worker is gone", lambda: not os.path.exists(f"/proc/{worker}"))
        os.fstatvfs(file.fileno())


def slices_outlive_reading(here, there, first):
    with dirty_slices(here, there, 64 * MIB, first) as file:
        while file.read(MIB):
            pass


def fill_large_slice(path, number, all_locked):
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as array:
        start = number * LARGE_SLICE_BYTES
        fcntl.lockf(file, fcntl.LOCK_EX, LARGE_SLICE_BYTES, start)
        # With all pages cached, the hosts make them dirty at the same time.
        assert array[start:start + LARGE_SLICE_BYTES] == bytes(LARGE_SLICE_BYTES)
        data = b"%d" % number * LARGE_SLICE_BYTES
        all_locked.wait()  # Once a host has written, the others get no lock.
        array[start:start + LARGE_SLICE_BYTES] = data
        array.flush()


def large_slices_end(*paths):
    """When the other hosts recall a kernel's dirty pages, they exceed its write-back queue and the mount's cache."""
    with open(paths[0], "wb") as file:
        file.truncate(len(paths) * LARGE_SLICE_BYTES)
    with multiprocessing.Manager() as manager, concurrent.futures.ProcessPoolExecutor(len(paths)) as pool:
        list(pool.map(fill_large_slice, paths, range(len(paths)), [manager.Barrier(len(paths))] * len(paths)))
    with open(paths[0], "rb") as file:
        for number in range(len(paths)):
            assert file.read(LARGE_SLICE_BYTES) == b"%d" % number * LARGE_SLICE_BYTES, f"slice {number} differs"


def wait_is_explained(here, there, log):
    make_array(here, MIB)
    with open(there, "r+b") as theirs, concurrent.futures.ThreadPoolExecutor() as pool:
        with open(here, "r+b") as mine, mmap.mmap(mine.fileno(), 0) as mapping:
            # As LMDB does with its lock file.
            lock_slice(mine, 0)
            mapping[0] = 1
            lock_slice(mine, 0, fcntl.LOCK_SH)
            waiter = pool.submit(lock_slice, theirs, 0, fcntl.LOCK_SH)
            reason = re.compile("waits for a lock .* written through mmap")
            wait_until("the log explains the wait", lambda: waiter.done() or reason.search(pathlib.Path(log).read_text()))
            assert not waiter.done(), "two hosts have locks on a mapped file"
        waiter.result()


def rewrites_give_no_zeros(here, there):
    pathlib.Path(there).write_bytes(b"old")
    os.utime(there, (0, 0))  # On other mounts, descriptors of an idle file use the page cache.
    ended = threading.Event()

    def read(descriptor):
        while not ended.wait(0.0002):
            data = os.pread(descriptor, 8192, 0)
            assert 0 not in data, f"{data.count(0)} of {len(data)} bytes are zero"

    with concurrent.futures.ThreadPoolExecutor() as pool:
        readers = [pool.submit(read, os.open(here, access)) for access in (os.O_RDONLY, os.O_RDONLY, os.O_RDWR)]
        try:
            for number in range(REWRITES):
                pathlib.Path(there).write_bytes(b"x" * (1 + number * 997 % 4000))
                time.sleep(0.002)
        finally:
            ended.set()
        for reader in readers:
            reader.result()


globals()[sys.argv[1]](*sys.argv[2:])
os.unlink(sys.argv[2])
