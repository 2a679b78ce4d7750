"""Programs of keeper.sh. Each ends with an exception if anything is not as on a disk.

    keeper.py rounds DIR STOP        calls that fail if they are lost or done twice, until the file STOP exists
    keeper.py stream FILE MIB STOP   writes so much, again and again until then, and reads it back
    keeper.py held DIR OTHER KEEPER  what programs hold while servers are killed; OTHER is DIR through another mount
"""
import errno
import fcntl
import mmap
import os
import random
import signal
import sqlite3
import subprocess
import sys
import time

MIB = 1 << 20


def contents(path):
    with open(path, "rb") as file:
        return file.read()


def rounds(top, stop):
    os.chdir(top)
    log = os.open("log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    database = sqlite3.connect("database", isolation_level=None)
    database.execute("create table rounds (number integer primary key)")
    count, longest = 0, 0
    while count == 0 or not os.path.exists(stop):
        begun = time.monotonic()
        text = b"%d " % count * (1 + count * 997 % 9000)
        os.mkdir("d")
        with open("d/new", "xb") as file:
            file.write(text)
        os.setxattr("d/new", "user.once", b"", os.XATTR_CREATE)
        os.link("d/new", "d/second")
        os.symlink("new", "d/pointer")
        os.rename("d/new", "current")
        os.removexattr("current", "user.once")
        os.unlink("d/second")
        os.unlink("d/pointer")
        os.rmdir("d")
        os.write(log, b"%d\n" % count)
        database.execute("insert into rounds values (?)", (count,))
        assert contents("current") == text and os.stat("current").st_nlink == 1
        count += 1
        longest = max(longest, time.monotonic() - begun)
    os.close(log)
    assert contents("log") == b"".join(b"%d\n" % number for number in range(count))
    assert database.execute("select count(*) from rounds").fetchone() == (count,)
    assert database.execute("pragma integrity_check").fetchone() == ("ok",)
    print(f"{count} rounds, the longest {longest:.2f} s")


def stream(path, mib, stop):
    noise = random.Random(1).randbytes(2 * MIB)
    count, longest = 0, 0
    while count == 0 or not os.path.exists(stop):
        starts = [(count * 7919 + number) % MIB for number in range(int(mib))]
        with open(path, "wb", buffering=0) as file:
            for start in starts:
                begun = time.monotonic()
                assert file.write(noise[start:start + MIB]) == MIB
                longest = max(longest, time.monotonic() - begun)
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            assert all(file.read(MIB) == noise[start:start + MIB] for start in starts) and not file.read(1)
        count += 1
    print(f"{count} times {mib} MiB, the longest write {longest:.2f} s")


def is_locked(path):
    with open(path, "r+b") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            assert error.errno == errno.EWOULDBLOCK
            return True
    return False


def waiter(path):
    """A process that waits for the file's lock, and ends with 7 at SIGUSR1."""
    code = ("import fcntl, signal, sys; signal.signal(signal.SIGUSR1, lambda *_: sys.exit(7)); file = open(sys.argv[1]); "
            "print(flush=True); fcntl.flock(file, fcntl.LOCK_EX)")
    process = subprocess.Popen([sys.executable, "-c", code, path], stdout=subprocess.PIPE)
    process.stdout.readline()
    return process


def held(top, other, keeper):
    def kill():
        os.kill(int(subprocess.check_output(["pgrep", "-n", "-P", keeper], cwd="/")), signal.SIGKILL)
        os.statvfs(".")

    os.chdir(top)
    names = {f"{number:0200}" for number in range(300)}
    os.mkdir("many")
    for name in names:
        os.mknod(f"many/{name}")
    listing = os.scandir("many")
    listed = [next(listing).name]
    unsent, removed, mapped, locked = (open(name, "x+b", buffering=0) for name in ("unsent", "removed", "mapped", "locked"))
    removed.write(b"no name")
    os.unlink("removed")
    mapped.truncate(8192)
    memory = mmap.mmap(mapped.fileno(), 8192)
    memory[:6] = b"before"
    fcntl.flock(locked, fcntl.LOCK_EX)
    # Without a child process in between, whose close(2) would send it.
    server = int(subprocess.check_output(["pgrep", "-n", "-P", keeper], cwd="/"))
    for part in (b"not ", b"sent ", b"yet"):
        unsent.write(part)
    os.kill(server, signal.SIGKILL)

    os.statvfs(".")
    assert contents(f"{other}/unsent") == b"not sent yet"
    assert is_locked(f"{other}/locked") and is_locked("locked")
    assert sorted(listed + [entry.name for entry in listing]) == sorted(names)
    assert os.pread(removed.fileno(), 100, 0) == b"no name"
    memory[4096:4101] = b"after"
    memory.flush()
    assert contents(f"{other}/mapped").replace(b"\0", b"") == b"beforeafter"

    patient, impatient = waiter("locked"), waiter("locked")
    assert os.pread(unsent.fileno(), 3, 0) == b"not"
    kill()
    with open(f"{other}/unsent", "r+b") as file:
        file.write(b"NOW")
    assert os.pread(unsent.fileno(), 3, 0) == b"NOW", "the kernel keeps pages that no lease covers"
    impatient.send_signal(signal.SIGUSR1)
    assert impatient.wait() == 7
    kill()
    assert patient.poll() is None
    locked.close()
    assert patient.wait() == 0


if __name__ == "__main__":
    {"rounds": rounds, "stream": stream, "held": held}[sys.argv[1]](*sys.argv[2:])
