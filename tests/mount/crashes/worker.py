"""worker.py TOP OTHER NODE KEEPER LOG FUNCTION...: the checks of worker.sh, each in a directory of its own below TOP.

OTHER is TOP through another mount. On a slow machine a pause may let a check miss its moment, but not fail.
"""
import concurrent.futures
import contextlib
import ctypes
import fcntl
import mmap
import os
import resource
import signal
import struct
import subprocess
import sys
import termios
import time

import aio
from losses import may_lose_inodes
from posix_calls import (EXCHANGE, GET_FLAGS, GET_XFLAGS, NOBODY, SET_FLAGS, SET_XFLAGS, attempt, libc, read, renameat2, write)

MIB = 1 << 20
top, other_top, node, keeper, log = sys.argv[1:6]
begin = concurrent.futures.ThreadPoolExecutor().submit
descriptors = contextlib.ExitStack()


def opened(path, flags):
    fd = os.open(path, flags)
    descriptors.callback(attempt, os.close, fd)
    return fd


def other(name):
    return f"{other_top}/{directory}/{name}"


def worker():
    return int(subprocess.check_output(["pgrep", "-n", "-P", keeper], cwd="/"))


def restart(how=signal.SIGKILL):
    starts = read(log).count(b"serving")
    os.kill(worker(), how)
    while read(log).count(b"serving") == starts:
        time.sleep(0.01)


@contextlib.contextmanager
def frozen(pid):
    os.kill(int(pid), signal.SIGSTOP)
    try:
        while b") T " not in read(f"/proc/{pid}/stat"):
            time.sleep(0.001)
        yield
    finally:
        os.kill(int(pid), signal.SIGCONT)


def waits_for_ring(call, *arguments):
    with frozen(node):
        job = begin(call, *arguments)
        time.sleep(0.1)
        waits = not job.done()
    job.result()
    return waits


def writer(name, flags=os.O_WRONLY):
    """Returns a descriptor for which the mount has a write delegation, and all that its fast path needs."""
    fd = opened(name, os.O_CREAT | flags)
    for _ in range(5):
        os.write(fd, b"old")
        os.fsync(fd)
    os.write(fd, b"old")
    return fd


def synchronous_writes_wait(how=os.O_DSYNC):
    for flags in os.O_WRONLY, os.O_WRONLY | os.O_APPEND, os.O_RDWR, os.O_RDWR | os.O_APPEND:
        assert waits_for_ring(os.write, writer(str(flags), flags | how), b"new"), flags
        assert waits_for_ring(aio.pwrite, writer(f"direct-{flags}", flags | how | os.O_DIRECT), b"new", 0), flags


def synchronous_copies_and_allocations_wait(how=os.O_DSYNC):
    """Without O_DSYNC, the journal acknowledges such changes in a directory that is delegated."""
    os.mkdir("delegated")
    # The kernel copies a small file by writing it.
    write("delegated/small")
    write("delegated/large", bytes(MIB // 4))
    for number, source in enumerate(5 * [opened(f"delegated/{name}", os.O_RDONLY) for name in ("small", "large")]):
        target = opened(f"delegated/copy-{number}", os.O_CREAT | os.O_WRONLY | how)
        assert waits_for_ring(os.copy_file_range, source, target, MIB, 0, 0)
        assert waits_for_ring(os.posix_fallocate, target, 0, 200)


def all_writes_wait():
    synchronous_writes_wait(0)


def copies_and_allocations_wait_after_a_remount():
    subprocess.run(["mount", "--internal-only", "--options-mode=ignore", "-o", "remount,sync", top], check=True)
    synchronous_copies_and_allocations_wait(0)


def short_synchronous_appends_outlive_the_mount():
    limited, faulting = (opened(name, os.O_CREAT | os.O_WRONLY | os.O_APPEND | os.O_DSYNC) for name in ("limit", "fault"))
    memory, pid = mmap.mmap(-1, 4 * MIB), worker()
    resource.setrlimit(resource.RLIMIT_FSIZE, (2 * MIB, resource.getrlimit(resource.RLIMIT_FSIZE)[1]))
    assert os.write(limited, memory) == 2 * MIB
    libc.mprotect(ctypes.byref(ctypes.c_char.from_buffer(memory, MIB)), MIB, 0)
    assert os.write(faulting, memory) == MIB
    os.kill(int(keeper), signal.SIGSTOP)
    for process in pid, int(keeper):
        os.kill(process, signal.SIGKILL)
    assert [os.path.getsize(other(name)) for name in ("limit", "fault")] == [2 * MIB, MIB]


def the_parts_of_an_append_keep_their_order():
    data = b"".join(bytes([mark]) * MIB for mark in b"ABC") + b"D"
    for flags in os.O_WRONLY, os.O_WRONLY | os.O_DIRECT, os.O_RDWR | os.O_DIRECT:
        for number, call in enumerate((aio.pwrite, os.pwrite)):
            write(other(name := f"{flags}.{number}"), b"old")
            fd = opened(name, flags)
            fcntl.fcntl(fd, fcntl.F_SETFL, flags | os.O_APPEND)
            assert call(fd, data, 0) == len(data)
            assert read(other(name)) == b"old" + data, name


def grown_elsewhere(name, flags=os.O_RDWR):
    """Returns a descriptor of a file of 3,000 bytes, of which the kernel knows the first 100."""
    fd = opened(name, os.O_CREAT | flags)
    os.write(fd, b"a" * 100)
    os.fsync(fd)
    memory = mmap.mmap(fd, 100) if flags == os.O_RDWR else None
    with open(other(name), "ab") as theirs:
        theirs.write(b"b" * 2900)
    return fd, memory


def an_extension_zeroes_nothing_of_another_host():
    for name, extend, *arguments in ("write", os.pwrite, b"c", 3500), ("allocate", os.posix_fallocate, 0, 3501):
        fd, memory = grown_elsewhere(name)
        with memory:
            memory[0] = 0
            extend(fd, *arguments)
            assert os.pread(fd, 3000, 0).count(b"b") == 2900, name
            memory.flush()
        assert read(other(name)).count(b"b") == 2900, name


def a_write_from_a_bad_buffer_truncates_nothing():
    unmapped = 8
    for name in "io_submit", "restart":
        fd, _ = grown_elsewhere(name, os.O_RDWR | os.O_DIRECT)
        if name == "restart":
            restart()
            assert libc.pwrite(fd, *map(ctypes.c_long, (unmapped, 1, MIB))) < 0
        else:
            assert attempt(aio.pwrite, fd, b"c", MIB, unmapped) == "EFAULT"
        assert os.path.getsize(other(name)) == 3000, name


def a_seek_across_a_restart_finds_the_end():
    fd, _ = grown_elsewhere("file", os.O_WRONLY)
    os.kill(worker(), signal.SIGKILL)
    assert os.lseek(fd, 0, os.SEEK_END) == 3000


def a_mapped_file_is_no_hole():
    fd = opened("file", os.O_CREAT | os.O_RDWR)
    os.ftruncate(fd, MIB)
    assert os.stat("file").st_blocks == 0
    with mmap.mmap(fd, 0) as memory:
        memory[0] = 1
        assert os.stat("file").st_blocks > 0


def directory_changes_wait():
    for number in range(10):
        os.mknod(str(number))
    assert waits_for_ring(os.unlink, "9")


def directory_changes_are_cached():
    for number in range(300):
        os.mknod(str(number))
        if number % 10 == 9 and not waits_for_ring(os.mknod, f"{number}+"):
            return
    raise AssertionError("all changes have waited")


def cached_writes_drop_privileges():
    for mode in 0o4777, 0o2777, 0o2767:
        write(str(mode))
        os.chown(str(mode), 5, 5)
        os.chmod(str(mode), mode)
        fd = writer(str(mode))
        assert os.fstat(fd).st_mode & 0o7777 == mode
        os.seteuid(NOBODY)
        os.write(fd, b"new")
        os.seteuid(0)
        assert os.stat(other(mode)).st_mode & 0o7777 == mode & 0o777, oct(mode)
    os.fchmod(fd, 0o2767)
    subprocess.run(["echo"], stdout=fd, user=NOBODY, group=NOBODY, extra_groups=[4, 5], check=True)
    assert os.fstat(fd).st_mode & 0o7777 == 0o2767
    fd = writer("capable")
    os.setxattr(fd, "security.capability", struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0))
    os.write(fd, b"new")
    assert attempt(os.getxattr, other("capable"), "security.capability") == "ENODATA"


def racing_creates_check_permissions():
    """Both kernels find no such name, so the loser's mount must check what its kernel would have."""
    os.chmod(".", 0o777)
    os.mkdir("acl")
    subprocess.run(["setfacl", "-m", "o::rwx,d:o::rw,d:u:11:-,d:u:12:-", "acl"], check=True)
    for name, flags, mode, winners in (("write", os.O_WRONLY, 0o644, 1), ("read", os.O_RDWR, 0o622, 1),
                                       ("truncate", os.O_TRUNC, 0o644, 1), ("exclusive", os.O_EXCL, 0o666, 1),
                                       ("acl/denied", os.O_RDWR, 0o666, 1), ("allowed", os.O_RDWR, 0o666, 2)):
        places = {11: opened(".", os.O_PATH), 12: opened(other("."), os.O_PATH)}
        children = []
        for place in 3 * list(places.values()):
            assert not os.access(name, os.F_OK, dir_fd=place)
        with frozen(node):
            for user, place in places.items():
                children.append(os.fork())
                if children[-1] == 0:
                    os.umask(0)
                    os.setgid(user)
                    os.setuid(user)
                    os._exit(isinstance(attempt(os.open, name, os.O_CREAT | flags, mode, dir_fd=place), str))
            time.sleep(0.05)
        assert [os.waitpid(child, 0)[1] for child in children].count(0) == winners, name


def flags_count():
    dirsync = struct.pack("Q", 0x10000)
    here = opened(".", os.O_RDONLY)
    fcntl.ioctl(here, SET_FLAGS, dirsync)
    fcntl.ioctl(here, SET_XFLAGS, fcntl.ioctl(here, GET_XFLAGS, bytes(28)))
    assert fcntl.ioctl(here, GET_FLAGS, bytes(8)) == dirsync
    write(other("file"))
    os.utime(other("file"), (1, 2))
    for flags in os.O_NOATIME, os.O_NOATIME, 0:
        os.read(opened("file", flags), 1)
        time.sleep(0.02)
        assert (os.stat("file").st_atime == 1) == bool(flags)
    sparse = opened("sparse", os.O_CREAT | os.O_RDWR)
    os.ftruncate(sparse, 2 << 20)
    with mmap.mmap(sparse, 0) as memory:
        memory[1 << 20] = 1
        assert os.lseek(sparse, 0, os.SEEK_DATA) <= 1 << 20


def fenced_descriptors_fail():
    pid = worker()
    # The write may have been committed before the worker stood still.
    for name in map(str, range(20)):
        write(other(name), b"")
        may_lose_inodes("cached", other(name))
        fd = writer(name, os.O_RDWR)
        with frozen(pid):
            write(other(name), b"theirs")
        if attempt(os.fsync, fd) != "ok":
            break
    assert attempt(os.ftruncate, fd, 0) == attempt(os.pread, fd, 1, 1000) == attempt(os.write, fd, b"new") == "EIO"
    assert read(name) == b"theirs"
    assert [attempt(os.fsync, opened(top, os.O_RDONLY)) for _ in range(2)] == ["EIO", "ok"]


def a_lock_finds_a_truncation(meanwhile=lambda: None):
    write("file", b"old contents")
    fd = opened("file", os.O_RDWR)
    # The mount grants the later locks by itself.
    for size in 9, 6, 3:
        os.truncate(other("file"), size)
        meanwhile()
        fcntl.flock(fd, fcntl.LOCK_SH)
        # FIONREAD tells the size that the kernel has, without a request.
        assert struct.unpack("i", fcntl.ioctl(fd, termios.FIONREAD, bytes(4))) == (size,)
        fcntl.flock(fd, fcntl.LOCK_UN)


def a_read_beyond_the_end_zeroes_no_write():
    """The read has the kernel fetch the smaller size, and truncate its page cache while the write may be filling it."""
    write("raced", b"")
    fd, others = opened("raced", os.O_RDWR), opened(other("raced"), os.O_RDWR)

    def after(seconds, call, *arguments):
        until = time.perf_counter() + seconds
        while time.perf_counter() < until:
            os.sched_yield()
        return call(*arguments)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for number in range(400):
            os.ftruncate(others, 8192)
            os.fstat(fd)
            os.ftruncate(others, 100)
            reading = pool.submit(after, number % 7 * 3e-5, os.pread, fd, 10, 9000)
            after(number % 20 * 3e-5, os.pwrite, fd, b"x" * 4096, 0)
            assert reading.result() == b""
            assert os.pread(others, 8192, 0) == b"x" * 4096, number


def a_lock_finds_a_truncation_that_an_earlier_worker_has_missed():
    a_lock_finds_a_truncation(restart)


def an_uncorrected_size_gives_errors():
    write("file", b"old")
    # An old file is read through the page cache.
    os.utime("file", (0, 0))
    fd, others = opened("file", os.O_RDONLY), opened(other("file"), os.O_RDWR)

    def read_after_truncation(size, is_invalidated):
        fcntl.flock(others, fcntl.LOCK_EX)
        os.ftruncate(others, size)
        fcntl.flock(others, fcntl.LOCK_UN)
        fcntl.flock(fd, fcntl.LOCK_SH)
        if is_invalidated:
            # The mount drops the pages before it looks for a hole.
            os.lseek(fd, 0, os.SEEK_HOLE)
        found = attempt(os.pread, fd, 9, 0)
        fcntl.flock(fd, fcntl.LOCK_UN)
        return found

    assert read_after_truncation(5, True) == b"old\0\0"
    # On a slow machine a lease may lapse, which invalidates the pages too.
    assert b"ol" in (read_after_truncation(2, False) for _ in range(20))
    assert read_after_truncation(1, True) == "EIO"
    assert b"-o direct_io" in read(log)
    # The smaller size would make the kernel zero a concurrent write.
    opened("file", os.O_RDWR)
    assert read_after_truncation(0, False) == "EIO"

    restart()
    write("unharmed", b"new")
    fd = opened("unharmed", os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_SH)
    os.lseek(fd, 0, os.SEEK_HOLE)
    assert attempt(os.pread, fd, 9, 0) == b"new"


def handles_outlast_the_worker():
    write("file", b"old")
    write_only = opened("file", os.O_WRONLY)
    names, listings = {}, {}
    for name in "a", "b":
        os.makedirs(f"{name}/in {name}")
        restart()
        listings[name] = opened(name, os.O_RDONLY)
    for name, listing in listings.items():
        names[name] = os.listdir(listing)
    assert names == {"a": ["in a"], "b": ["in b"]}
    cached = opened("file", os.O_RDWR)
    for text in b"one", b"two", b"six":
        os.setxattr(cached, "security.capability", struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0))
        os.pwrite(write_only, text, 0)
        assert os.pread(cached, 3, 0) == text
        assert os.listxattr(cached) == []


def lock_waiters_outlast_crashes():
    holder, waiter = (opened("file", os.O_CREAT | os.O_RDWR) for _ in range(2))
    fcntl.flock(holder, fcntl.LOCK_EX)
    job = begin(fcntl.flock, waiter, fcntl.LOCK_EX)
    time.sleep(0.1)
    for _ in range(2):
        restart(signal.SIGSEGV)
    assert not job.done()
    fcntl.flock(holder, fcntl.LOCK_UN)
    job.result()


def only_five_quick_crashes_end_the_mount():
    for how in [signal.SIGKILL] + 4 * [signal.SIGSEGV]:
        restart(how)
    for pause in 2.1, 0.05, 0:
        os.statvfs(".")
        time.sleep(pause)
    os.kill(worker(), signal.SIGSEGV)
    os.mkdir("served")


def a_killed_writer_ends_in_an_outage():
    write(other("file"), b"")
    child = os.fork()
    if child == 0:
        writer("file")
        os.kill(os.getpid(), signal.SIGSTOP)
    os.waitpid(child, os.WUNTRACED)
    with frozen(node):
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
    os.fsync(opened("file", os.O_WRONLY))
    assert read(other("file")) == 6 * b"old"


def only_a_fatal_signal_ends_a_wait():
    # While a caught signal is pending, Linux does not turn SIGTERM into SIGKILL.
    for signals in [signal.SIGTERM], [signal.SIGUSR1, signal.SIGTERM]:
        child = os.fork()
        if child == 0:
            signal.signal(signal.SIGUSR1, lambda *_: None)
            os.kill(os.getpid(), signal.SIGSTOP)
            attempt(os.mkdir, "lock")
            os._exit(0)
        os.waitpid(child, os.WUNTRACED)
        with frozen(node):
            os.kill(child, signal.SIGCONT)
            for how in signals:
                time.sleep(0.8)
                os.kill(child, how)
            assert os.waitpid(child, 0)[1] == signals[-1]
        assert not os.path.exists("lock")


def a_close_waits_out_an_outage_across_a_restart():
    pid = worker()  # Its child process would flush an open file.
    fd = writer("file")
    with frozen(node):
        job = begin(libc.close, os.dup(fd))
        time.sleep(6)
        os.kill(pid, signal.SIGKILL)
    assert job.result() == 0
    assert read(other("file")) == 6 * b"old"


def a_resent_call_waits_out_an_outage():
    pid = worker()
    for _ in range(10):
        attempt(os.stat, "made")
        time.sleep(0.005)
    with frozen(node):
        job = begin(os.mkdir, "made")
        time.sleep(0.05)
        os.kill(pid, signal.SIGKILL)
        time.sleep(15)
    job.result()


def a_small_cache_does_not_hold_a_file():
    write(other("file"), b"x" * (20 << 20))
    fd = opened("file", os.O_DIRECT)
    while os.read(fd, 1 << 20):
        pass
    assert waits_for_ring(os.pread, fd, 4096, 0)


def sigterm_writes_a_busy_mapping_back():
    write("file", b"old")
    with mmap.mmap(opened("file", os.O_RDWR), 0) as memory:
        memory[:] = b"new"
        os.kill(int(keeper), signal.SIGTERM)
        while attempt(os.statvfs, ".") != "ENOTCONN":
            time.sleep(0.05)
    assert read(other("file")) == b"new"


def the_fifth_quick_crash_ends_the_mount():
    times, logged = [], len(read(log))
    for how in [signal.SIGKILL] + 4 * [signal.SIGSEGV]:
        times.append(time.monotonic())
        restart(how)
    while True:
        pid = worker()
        os.kill(pid, signal.SIGSEGV)
        while os.path.exists(f"/proc/{pid}/exe"):
            time.sleep(0.01)
        if attempt(os.statvfs, ".") in ("ENOTCONN", "ECONNABORTED"):
            return
        times += 2 * [time.monotonic()]
        # The keeper counts anew if a busy machine does not let it learn in time how a worker has ended.
        if b"has ended suddenly" in read(log)[logged:]:
            continue
        assert any(end > start + 2 for start, end in zip(times, times[2:])), "no worker has lived for 2 s"


def only_two_crashes_fail_a_call():
    with frozen(node):
        restart()
        job = begin(attempt, os.stat, "absent")
        for how in 5 * [signal.SIGKILL] + [signal.SIGSEGV]:
            restart(how)
        assert not job.done()
        # Crashes that are over 2 s apart do not add up.
        while b"two crashes" not in read(log):
            restart(signal.SIGSEGV)
        assert job.result() == "EIO"


def calls_in_flight_happen_once():
    write("log", b"")
    appender = opened("log", os.O_WRONLY | os.O_APPEND | os.O_DSYNC)
    for call in ((os.mkdir, "a"), (os.rmdir, "a"), (opened, "a", os.O_CREAT | os.O_EXCL), (os.link, "a", "b"),
                 (os.unlink, "b"), (os.setxattr, "a", "user.a", b"", os.XATTR_CREATE), (os.removexattr, "a", "user.a"),
                 (os.write, appender, b"once"), (renameat2, "a", "log", EXCHANGE)):
        pid = worker()
        # Under a lease the call gets as far as sending its change.
        for name in 4 * ["a", "b", "log"]:
            attempt(os.getxattr, name, "security.capability")
            time.sleep(0.005)
        with frozen(node):
            job = begin(*call)
            time.sleep(0.05)
            os.kill(pid, signal.SIGKILL)
        job.result()
        os.statvfs(".")
    assert read(other("a")) == b"once"


for function in sys.argv[6:]:
    directory = f"{function}.{os.path.basename(top)}"
    os.mkdir(f"{top}/{directory}")
    os.chdir(f"{top}/{directory}")
    with descriptors:
        globals()[function]()
    print("      ", function.replace("_", " "), flush=True)
