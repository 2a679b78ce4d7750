"""returning.py AWAY OTHER PID freezes the mount AWAY, whose worker is PID, until OTHER has taken one of its locks."""

import concurrent.futures
import errno
import fcntl
import os
import signal
import sys
import time

from errors import error_of

away, other, worker = sys.argv[1], sys.argv[2], int(sys.argv[3])


def opened(top, name):
    return os.open(f"{top}/job/{name}", os.O_RDWR | os.O_CREAT)


def sync_error(path):
    directory = os.open(path, os.O_RDONLY)
    try:
        return error_of(os.fsync, directory)
    finally:
        os.close(directory)


files = {name: opened(away, name) for name in ("taken", "kept", "unlocked", "temporary")}
empty, empty_rival = opened(away, "empty"), opened(other, "empty")
fcntl.flock(empty, fcntl.LOCK_EX)
assert os.pread(empty, 10, 0) == b""
os.unlink(f"{away}/job/temporary")
for name in "taken", "kept":
    fcntl.flock(files[name], fcntl.LOCK_EX)
for file in files.values():
    os.write(file, b"synced ")
    os.fsync(file)
rivals = {name: opened(other, name) for name in ("taken", "kept")}
for file in files.values():
    os.write(file, b"dirty")

os.kill(worker, signal.SIGSTOP)
try:
    while error_of(fcntl.flock, rivals["taken"], fcntl.LOCK_EX | fcntl.LOCK_NB) == errno.EAGAIN:
        time.sleep(0.5)
    os.pwrite(rivals["taken"], b"the new holder", 0)
    os.fsync(rivals["taken"])
    fcntl.flock(empty_rival, fcntl.LOCK_EX)
    os.pwrite(empty_rival, b"the new holder", 0)
    reading = concurrent.futures.ThreadPoolExecutor().submit(error_of, os.pread, empty, 10, 0)
    # By now an unlinked file that nobody has open would be purged.
    time.sleep(4)
finally:
    os.kill(worker, signal.SIGCONT)

assert reading.result() == errno.EIO, "a read by the former holder, at the end that it knows"
for call, *arguments in (os.write, b"late"), (os.ftruncate, 0), (os.fsync,):
    assert error_of(call, files["taken"], *arguments) == errno.EIO, f"{call.__name__} by the former holder"
for name in "kept", "unlocked", "temporary":
    os.write(files[name], b" later")
    os.fsync(files[name])
    assert os.pread(files[name], 100, 0) == b"synced dirty later", name
assert error_of(fcntl.flock, rivals["kept"], fcntl.LOCK_EX | fcntl.LOCK_NB) == errno.EAGAIN, "the lock that nobody took"
assert os.pread(opened(away, "taken"), 100, 0) == b"the new holder", "a new descriptor beside the fenced one"
for path in f"{away}/job", away:
    assert [sync_error(path), sync_error(path)] == [errno.EIO, 0], f"fsync of {path} reports the loss once"
