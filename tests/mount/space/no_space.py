"""Fills the ring through the second of two mounts, and then writes through the first (no_space.sh)."""
import errno
import fcntl
import mmap
import os
import sys
import time

from errors import error_of
from nfs_server import NFS_SERVER, call_as

RECORD = b"r" * 300_000
here, there = sys.argv[1:]


def contents(name):
    with open(f"{there}/{name}", "rb") as file:
        return file.read()


def fill_ring():
    """Returns when a block of half a record finds no space."""
    filler = os.open(f"{there}/filler", os.O_WRONLY | os.O_CREAT | os.O_DSYNC)
    while error_of(os.write, filler, os.urandom(len(RECORD) // 2)) != errno.ENOSPC:
        pass
    error_of(os.close, filler)


exported = call_as(NFS_SERVER, os.open, f"{here}/exported", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
log = os.open(f"{here}/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_DSYNC)
table = os.open(f"{here}/table", os.O_RDWR | os.O_CREAT)
os.ftruncate(table, len(RECORD))
fcntl.flock(table, fcntl.LOCK_EX)
unmapped, guarded, guard = (os.open(f"{here}/{name}", os.O_RDWR | os.O_CREAT) for name in ("unmapped", "guarded", "guard"))
for file in (unmapped, guarded):
    os.ftruncate(file, len(RECORD))
os.fsync(unmapped)
fill_ring()

with mmap.mmap(unmapped, len(RECORD)) as pages:
    pages[:] = RECORD
with open(f"{there}/unmapped", "r+b", buffering=0) as file:
    file.write(b"later")
    os.fsync(file.fileno())

fcntl.flock(guard, fcntl.LOCK_EX)
guarded_pages = mmap.mmap(guarded, len(RECORD))
guarded_pages[:] = RECORD
assert error_of(fcntl.flock, guard, fcntl.LOCK_UN) == errno.ENOSPC

# Small records get the write delegation, under which the large one would stay dirty.
for _ in range(3):
    os.write(log, b"s")
    os.write(exported, b"s")
assert error_of(os.write, exported, RECORD) == errno.ENOSPC
assert error_of(os.write, log, RECORD) == errno.ENOSPC
assert error_of(os.write, log, RECORD * 10) == errno.ENOSPC, "this call reaches the mount in parts"

with mmap.mmap(table, len(RECORD)) as pages:
    pages[:] = RECORD
    assert error_of(pages.flush) == errno.ENOSPC
    other = os.open(f"{there}/table", os.O_RDWR)
    assert error_of(fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB) == errno.EWOULDBLOCK
    assert error_of(fcntl.flock, table, fcntl.LOCK_UN) == errno.ENOSPC
    print("the lock stays while its pages find no space", flush=True)

    os.truncate(f"{there}/filler", 0)
    while error_of(os.fsync, table) == errno.ENOSPC:
        time.sleep(0.2)
    fcntl.flock(table, fcntl.LOCK_UN)
fcntl.flock(other, fcntl.LOCK_EX)
assert contents("table") == RECORD
while error_of(os.fsync, unmapped) == errno.ENOSPC:
    time.sleep(0.2)
error_of(os.close, unmapped)
assert contents("unmapped").startswith(b"later")

os.write(log, RECORD)
assert contents("log") == b"sss" + RECORD
print("the pages and the repeated record are there once", flush=True)
