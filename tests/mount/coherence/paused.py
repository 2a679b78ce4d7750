"""The program of paused.sh: paused.py MOUNTS SLEEPER, which is the worker of the mount of that name."""
import errno
import fcntl
import os
import pathlib
import signal
import sys
import time

mounts, sleeper = pathlib.Path(sys.argv[1]), int(sys.argv[2])
here, there = mounts / "sleeper", mounts / "other"
LARGE = os.urandom(3 << 20)

# The loss of this lock must not cost any other file its data.
locked = open(here / "locked", "wb", buffering=0)
fcntl.flock(locked, fcntl.LOCK_EX)

(here / "own").mkdir()
modes = {"own/written": "wb", "own/appended": "ab", "own/large": "wb", "own/idle": "w+b", "looked at": "wb", "changed": "wb"}
files = {name: open(here / name, mode, buffering=0) for name, mode in modes.items()}
for file in files.values():
    file.write(b"synced ")
    os.fsync(file.fileno())
files["own/large"].write(LARGE)
for name, file in files.items():
    if name != "own/idle":
        file.write(b"unsent ")
# On a slow machine the mount has begun to commit by now. Changes that wait in its journal would be lost.
os.fsync(os.open(here / "own", os.O_RDONLY))

os.kill(sleeper, signal.SIGSTOP)
try:
    assert (there / "looked at").read_bytes().startswith(b"synced ")
    was_sent = (there / "changed").read_bytes() != b"synced "
    (there / "changed").write_bytes(b"by another mount")
    while not any("has been silent for" in log.read_text() for log in (mounts.parent / "log").glob("node-*")):
        time.sleep(0.2)
finally:
    os.kill(sleeper, signal.SIGCONT)

try:
    files.pop("changed").close()
    assert was_sent, "a loss is not reported"
except OSError as error:
    assert error.errno == errno.EIO
for call in lambda: locked.write(b"late"), locked.close:
    try:
        call()
        sys.exit("a file whose lock is lost can be used")
    except OSError as error:
        assert error.errno == errno.EIO
assert os.pread(files["own/idle"].fileno(), 100, 0) == b"synced "
for file in files.values():
    file.write(b"awake")
    os.fsync(file.fileno())
    file.close()
(here / "own/new").mkdir()

expected = dict.fromkeys(modes, b"synced unsent awake") | {
    "own/large": b"synced " + LARGE + b"unsent awake", "own/idle": b"synced awake", "changed": b"by another mount"}
for name, contents in expected.items():
    assert (there / name).read_bytes() == contents == (here / name).read_bytes(), name
