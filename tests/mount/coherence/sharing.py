#!/usr/bin/env python3
"""sharing.py READ_ONLY MOUNT…: programs on these mounts work on the same files at once. READ_ONLY is bound to the second."""

import contextlib
import ctypes
import errno
import fcntl
import itertools
import mmap
import multiprocessing
import os
import random
import sqlite3
import struct
import sys

READ_ONLY, *MOUNTS = sys.argv[1:]
LINES, LINE_BYTES, TRANSFERS, PAGE = 3000, 50, 15, mmap.PAGESIZE
SIZE_ROUNDS, SHRINK_ROUNDS = 100, 60


def at_once(*functions):
    processes = [multiprocessing.Process(target=function) for function in functions]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    assert not any(process.exitcode for process in processes)


def line(writer, number):
    return b"%d %d" % (writer, number) + b"." * (LINE_BYTES - 3 - len(str(number))) + b"\n"


def a_follower_sees_each_line_once_and_in_order():
    def write(writer):
        with open(f"{MOUNTS[writer]}/log", "ab", buffering=0) as log:
            for number in range(LINES):
                log.write(line(writer, number))

    def follow(log):
        counts, rest = [0, 0], b""
        while counts != [LINES, LINES]:
            rest += log.read(1 << 20)
            whole = len(rest) - len(rest) % LINE_BYTES
            for start in range(0, whole, LINE_BYTES):
                writer = rest[start] - ord("0")
                assert writer in (0, 1) and rest[start:start + LINE_BYTES] == line(writer, counts[writer]), rest[start:start + 99]
                counts[writer] += 1
            rest = rest[whole:]

    open(f"{MOUNTS[0]}/log", "wb").close()
    # An old file is read through the page cache, and one that has just changed past it.
    os.utime(f"{MOUNTS[0]}/log", (0, 0))
    with open(f"{MOUNTS[2]}/log", "rb", buffering=0) as log:
        at_once(lambda: write(0), lambda: write(1), lambda: follow(log))


def write_only_handles_agree_with_cached_and_mapped_pages():
    path, size, chance = f"{MOUNTS[0]}/mixed", 16 * PAGE, random.Random(1)
    expected = bytearray(size)
    direct = os.open(path, os.O_CREAT | os.O_WRONLY)
    os.write(direct, expected)
    cached = os.open(path, os.O_RDWR)
    with mmap.mmap(cached, size) as memory:
        for step in range(300):
            start = chance.randrange(size)
            data = chance.randbytes(chance.randint(1, min(2 * PAGE, size - start)))
            expected[start:start + len(data)] = data
            if (way := chance.randrange(4)) == 0:
                memory[start:start + len(data)] = data
            else:
                os.pwrite(cached if way == 1 else direct, data, start)
            assert (os.pread(cached, size, 0) if step % 2 else memory[:]) == expected, step
    os.close(cached)
    os.close(direct)
    with open(f"{MOUNTS[1]}/mixed", "rb") as other:
        assert other.read() == expected


def a_busy_mapping_does_not_undo_write_only_handles():
    path, count, is_done = f"{MOUNTS[0]}/mapped", PAGE // 2, multiprocessing.Event()

    def write():
        try:
            direct = os.open(path, os.O_WRONLY)
            for offset in range(count):
                os.pwrite(direct, b"x", offset)
            os.fsync(direct)
        finally:
            is_done.set()

    def store(memory):
        while not is_done.wait(0.0002):
            memory[-1] = 1

    with open(path, "w+b", buffering=0) as file:
        file.write(bytes(PAGE))
        with mmap.mmap(file.fileno(), PAGE) as memory:
            at_once(write, lambda: store(memory))
            memory.flush()
    with open(f"{MOUNTS[1]}/mapped", "rb") as other:
        assert other.read(count) == b"x" * count


def each_read_sees_the_calls_before_it(seed=1, steps=300):
    """Two mounts use descriptors of all kinds, one call at a time."""
    chance, expected = random.Random(seed), bytearray()
    modes = (os.O_RDONLY, os.O_RDWR, os.O_WRONLY, os.O_RDWR | os.O_APPEND, os.O_WRONLY | os.O_APPEND)
    files = [{mode: os.open(f"{mount}/model{seed}", mode | os.O_CREAT) for mode in modes} for mount in MOUNTS[:2]]
    history = []
    for _ in range(steps):
        mount, mode, call = chance.randrange(2), chance.choice(modes[1:]), chance.randrange(10)
        file, data = files[mount][mode], chance.randbytes(chance.choice((100, 9000, 70000)))
        history.append((mount, mode, call, len(data)))
        if call < 4:
            start = len(expected) if mode & os.O_APPEND else chance.randint(0, len(expected))
            assert (os.write(file, data) if mode & os.O_APPEND else os.pwrite(file, data, start)) == len(data)
            expected[start:start + len(data)] = data
        elif call == 4:
            os.fsync(file)
        elif call == 5:
            os.close(os.dup(file))
        elif call == 6 and len(expected) > 300_000:
            del expected[chance.randrange(10000):]
            os.ftruncate(file, len(expected))
        if call >= 7 or chance.randrange(2):
            reader = files[mount][chance.choice(modes[:2])]
            found = os.pread(reader, len(expected) + 1, 0)
            assert found == expected, (len(found), len(expected), history[-4:])
    for of_mount in files:
        for file in of_mount.values():
            os.close(file)


def a_call_does_not_hide_the_end_from_the_next_read():
    for number, call in enumerate((os.fsync, lambda file: os.write(file, bytes(70000))) * 5):
        with open(f"{MOUNTS[0]}/end{number}", "ab", 0) as other, open(f"{MOUNTS[1]}/end{number}", "a+b", 0) as own:
            size = 0
            for _ in range(6):
                size += other.write(bytes(9000))
                size += call(own.fileno()) or 0
                assert len(os.pread(own.fileno(), size, 0)) == size


def a_reader_gets_no_zeros_after_a_truncation():
    """Recalls, writes and other short reads each make the kernel ignore the replies that have the smaller size."""
    paths, is_done = [f"{mount}/shrinking" for mount in MOUNTS], multiprocessing.Event()

    def read_end(reader, number, lock):
        os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_RANDOM if number % 2 else os.POSIX_FADV_NORMAL)
        os.truncate(paths[0], PAGE + number)
        lock(reader, fcntl.LOCK_SH if number % 3 else fcntl.LOCK_EX)
        found = os.pread(reader, PAGE, PAGE)
        lock(reader, fcntl.LOCK_UN)
        assert found == b"x" * number, (number, lock.__name__, len(found), found.count(0))

    def no_lock(*_):
        pass

    def truncate_and_read():
        try:
            for number in range(SHRINK_ROUNDS):
                with open(paths[1], "r+b", buffering=0) as file:
                    for lock in fcntl.flock, fcntl.lockf, no_lock:
                        os.pwrite(file.fileno(), b"x" * 4 * PAGE, 0)
                        read_end(file.fileno(), number, lock)
                    # The kernel must have truncated its page cache by now, or it would zero these bytes.
                    os.pwrite(file.fileno(), b"x" * 3 * PAGE, PAGE + number)
                    assert os.pread(file.fileno(), 4 * PAGE, 0) == b"x" * 4 * PAGE, number
                # An old file is read through the page cache.
                os.utime(paths[1], (0, 0))
                with open(paths[1], "rb", buffering=0) as file:
                    read_end(file.fileno(), number, no_lock)
        finally:
            is_done.set()

    def recall():
        while not is_done.wait(0.001):
            os.chmod(paths[2], 0o644)

    def use_locally():
        with open(paths[1], "r+b", buffering=0) as file:
            while not is_done.wait(0.0003):
                os.pread(file.fileno(), PAGE, 2 * PAGE)
                os.pwrite(file.fileno(), b"x", 0)
                os.fstat(file.fileno())

    open(paths[0], "wb").close()
    at_once(truncate_and_read, recall, use_locally)


def a_reader_does_not_zero_a_write_after_a_truncation():
    """The write waits for the reader's last page while it holds the inode's lock, and the reader's mount is read-only."""
    paths, is_done = [f"{mount}/regrown" for mount in MOUNTS], multiprocessing.Event()

    def truncate_and_write():
        try:
            with open(paths[1], "r+b", buffering=0) as file:
                for number in range(2 * SHRINK_ROUNDS):
                    os.pwrite(file.fileno(), b"x" * 4 * PAGE, 0)
                    os.truncate(paths[0], PAGE + 1 + number)
                    is_done.wait(number % 10 * 0.0002)
                    os.pwrite(file.fileno(), b"x" * 3 * PAGE, PAGE + 1 + number)
                    with open(paths[0], "rb") as other:
                        assert other.read() == b"x" * (4 * PAGE + 1 + number), number
        finally:
            is_done.set()

    def read():
        with open(f"{READ_ONLY}/regrown", "rb", buffering=0) as file:
            while not is_done.wait(0.0005):
                os.pread(file.fileno(), 8 * PAGE, 0)
                os.fstat(file.fileno())

    with open(paths[0], "wb") as first:
        first.write(b"x")
    os.utime(paths[0], (0, 0))
    at_once(truncate_and_write, read)


def readers_never_see_half_a_transaction():
    def connect(mount):
        return contextlib.closing(sqlite3.connect(f"{MOUNTS[mount]}/bank.db", timeout=300, isolation_level=None))

    def read(mount):
        with connect(mount) as database:
            last = 0
            while last < TRANSFERS:
                first, second = (value for value, in database.execute("SELECT value FROM accounts ORDER BY value DESC"))
                assert first + second == 0 and first >= last, (first, second, last)
                last = first

    def write():
        with connect(0) as database:
            for _ in range(TRANSFERS):
                database.executescript("BEGIN IMMEDIATE; UPDATE accounts SET value = value + sign; COMMIT")

    with connect(0) as database:
        database.execute("CREATE TABLE accounts(sign, value, filler)")
        database.executemany("INSERT INTO accounts VALUES(?, 0, zeroblob(3000))", [(1,), (-1,)])
    at_once(write, lambda: read(1), lambda: read(2))


def locked_updates_are_not_lost():
    def count(mount):
        with open(f"{MOUNTS[mount]}/counter", "r+b", buffering=0) as file:
            for _ in range(100):
                fcntl.lockf(file, fcntl.LOCK_EX)
                os.pwrite(file.fileno(), b"%9d" % (int(os.pread(file.fileno(), 9, 0)) + 1), 0)
                fcntl.lockf(file, fcntl.LOCK_UN)

    with open(f"{MOUNTS[0]}/counter", "w+b", buffering=0) as counter:
        counter.write(b"0")
        at_once(*(lambda mount=mount: count(mount) for mount in range(len(MOUNTS))))
        assert int(os.pread(counter.fileno(), 9, 0)) == 100 * len(MOUNTS)


def each_kind_of_lock_excludes_and_passes_a_mapping_on():
    def lock_description(file, how):
        kind = fcntl.F_UNLCK if how == fcntl.LOCK_UN else fcntl.F_WRLCK
        command = fcntl.F_OFD_SETLK if how & fcntl.LOCK_NB else fcntl.F_OFD_SETLKW
        fcntl.fcntl(file, command, struct.pack("hhqqi", kind, 0, 0, 0, 0))

    for lock in fcntl.lockf, fcntl.flock, lock_description:
        with contextlib.ExitStack() as stack:
            files = [stack.enter_context(open(f"{mount}/{lock.__name__}", "w+b")) for mount in MOUNTS[:2]]
            files[0].truncate(PAGE)
            mappings = [stack.enter_context(mmap.mmap(file.fileno(), PAGE)) for file in files]
            for turn in range(6):
                holder = turn % 2
                lock(files[holder], fcntl.LOCK_EX)
                with contextlib.suppress(BlockingIOError):
                    lock(files[1 - holder], fcntl.LOCK_EX | fcntl.LOCK_NB)
                    raise AssertionError(f"{lock.__name__} has two holders")
                assert mappings[holder][0] == turn, (lock.__name__, turn)
                mappings[holder][0] += 1
                lock(files[holder], fcntl.LOCK_UN)


def a_lock_file_passes_a_mapping_of_another_file_on():
    for lock, closes in itertools.product((fcntl.lockf, fcntl.flock), (False, True)):
        with contextlib.ExitStack() as stack:
            paths = [f"{mount}/guarded-{lock.__name__}-{closes}" for mount in MOUNTS[:2]]
            files = [stack.enter_context(open(path, "w+b")) for path in paths]
            files[0].truncate(PAGE)
            mappings = [stack.enter_context(mmap.mmap(file.fileno(), PAGE)) for file in files]
            # A host that locks again and again is given the locks to keep.
            for turn, holder in enumerate([0, 1, 0, 1] + [0] * 20 + [1] * 20 + [0]):
                guard = stack.enter_context(open(paths[holder] + ".lock", "ab"))
                lock(guard, fcntl.LOCK_EX)
                assert mappings[holder][0] == turn, (lock.__name__, closes, turn)
                mappings[holder][0] += 1
                if closes:
                    guard.close()
                else:
                    lock(guard, fcntl.LOCK_UN)


def dirty_kib(file):
    with open("/proc/self/smaps") as maps:
        fields = maps.read().split(f"/{os.path.basename(file.name)}\n")[1].split("VmFlags")[0].split()
    return sum(int(fields[fields.index(name) + 1]) for name in ("Shared_Dirty:", "Private_Dirty:"))


def an_unlock_leaves_no_dirty_page():
    with open(f"{MOUNTS[0]}/unlocked", "w+b") as file, open(f"{MOUNTS[0]}/unlocked.lock", "wb") as lock_file:
        file.truncate(PAGE)
        with mmap.mmap(file.fileno(), PAGE) as mapping:
            for locked, turn in itertools.product((file, lock_file), range(5)):
                fcntl.flock(locked, fcntl.LOCK_EX)
                mapping[0] += 1
                fcntl.flock(locked, fcntl.LOCK_UN)
                assert dirty_kib(file) == 0, (locked.name, turn)


def an_unlock_writes_back_the_stores_of_another_process():
    def store(file, has_stored, is_unlocked):
        with mmap.mmap(file.fileno(), 0) as mapping:
            mapping[2 * PAGE] = 1
            has_stored.set()
            is_unlocked.wait()
            assert dirty_kib(file) == 0, file.name

    locks = (fcntl.flock, lambda file, how: fcntl.lockf(file, how, 2, 2 * PAGE - 1))
    for number, (lock, release) in enumerate(itertools.product(locks, (fcntl.LOCK_UN, fcntl.LOCK_SH))):
        with open(f"{MOUNTS[0]}/foreign{number}", "w+b") as file:
            file.truncate(4 * PAGE)
            lock(file, fcntl.LOCK_EX)
            has_stored, is_unlocked = multiprocessing.Event(), multiprocessing.Event()
            child = multiprocessing.Process(target=store, args=(file, has_stored, is_unlocked), daemon=True)
            child.start()
            has_stored.wait()
            lock(file, release)
            is_unlocked.set()
            child.join()
            assert child.exitcode == 0


def the_close_of_a_description_leaves_the_lock_of_the_next():
    def lock(file, command):
        fcntl.fcntl(file, command, struct.pack("hhqqi", fcntl.F_WRLCK, 0, 0, 0, 0))

    for number in range(10):
        os.mkdir(f"{MOUNTS[0]}/reopened{number}")
        here, there = (f"{mount}/reopened{number}/state" for mount in MOUNTS[:2])
        with open(here, "wb", buffering=0) as first:
            lock(first, fcntl.F_OFD_SETLKW)
            first.write(b"x")
        # The kernel uses the same address, which is the lock's owner.
        with open(here, "r+b") as second:
            lock(second, fcntl.F_OFD_SETLKW)
            with open(there, "r+b") as other, contextlib.suppress(BlockingIOError):
                lock(other, fcntl.F_OFD_SETLK)
                raise AssertionError("both hosts hold the lock")


def a_lock_holder_reads_up_to_the_end_that_the_last_one_left():
    """Each holder adds or removes one byte, while the other mounts open the file and ask for the lock."""
    barrier, first = multiprocessing.Barrier(len(MOUNTS), timeout=120), b"x" * 10

    def change(mount):
        try:
            for number in range(SIZE_ROUNDS):
                barrier.wait()
                with open(f"{MOUNTS[mount]}/size{number}", "r+b", buffering=0) as file:
                    fcntl.flock(file, fcntl.LOCK_EX)
                    found = file.read(PAGE)
                    assert found == b"x" * os.fstat(file.fileno()).st_size, (number, found)
                    if number % 2:
                        file.truncate(len(found) - 1)
                    else:
                        file.write(b"x")
        except AssertionError:
            barrier.abort()
            raise

    for number in range(SIZE_ROUNDS):
        with open(f"{MOUNTS[0]}/size{number}", "wb") as file:
            file.write(first)
    at_once(*(lambda mount=mount: change(mount) for mount in range(len(MOUNTS))))
    for number in range(SIZE_ROUNDS):
        assert os.stat(f"{MOUNTS[1]}/size{number}").st_size == len(first) + (-1) ** number * len(MOUNTS), number


def a_lookup_does_not_hide_the_end_from_an_open_file():
    """A lock delegation without cached pages leaves a recall nothing to drop."""
    for number in range(10):
        here, there = (f"{mount}/box{number}" for mount in MOUNTS[:2])
        writer, other = os.open(here, os.O_WRONLY | os.O_CREAT), os.open(there, os.O_WRONLY)
        fcntl.flock(other, fcntl.LOCK_SH)
        fcntl.flock(other, fcntl.LOCK_UN)
        for _ in range(20):
            os.stat(there)
            end = os.lseek(writer, 0, os.SEEK_END) + os.write(writer, b"one\n")
            assert os.lseek(other, 0, os.SEEK_END) == end
            os.write(other, b"two\n")
        os.close(writer)
        os.close(other)


def truncate_through_io_uring(file, size):
    """Returns the result of IORING_OP_FTRUNCATE, which is -EINVAL where the kernel lacks it."""
    setup, enter, get_events, ftruncate, entries_at = 425, 426, 1, 55, 0x10000000
    syscall, parameters = ctypes.CDLL(None).syscall, (ctypes.c_uint32 * 30)()
    ring = syscall(setup, 1, parameters)
    if ring < 0:
        return -errno.EINVAL
    tail_at, results_at = parameters[11], parameters[25]
    with mmap.mmap(ring, PAGE) as queues, mmap.mmap(ring, PAGE, offset=entries_at) as entries:
        struct.pack_into("BxxxiQ", entries, 0, ftruncate, file, size)
        struct.pack_into("I", queues, tail_at, 1)
        assert syscall(enter, ring, 1, 1, get_events, None, None) == 1
        result, = struct.unpack_from("8xi", queues, results_at)
    os.close(ring)
    return result


def io_uring_truncates_to_the_size_that_another_host_has_changed():
    for number, (access, size, changed) in enumerate(itertools.product((os.O_RDWR, os.O_WRONLY), (0, 600), (100, 9000))):
        here, there = (f"{mount}/uring{number}" for mount in MOUNTS[:2])
        file = os.open(here, access | os.O_CREAT)
        os.write(file, b"x" * size)
        os.truncate(there, changed)
        result = truncate_through_io_uring(file, size)
        assert result == -errno.EINVAL or (result, os.stat(there).st_size) == (0, size), (access, size, changed, result)
        os.close(file)


def a_mapped_write_does_not_undo_a_later_utimes():
    with open(f"{MOUNTS[0]}/dated", "w+b", buffering=0) as file:
        file.write(bytes(PAGE))
        with mmap.mmap(file.fileno(), PAGE) as mapping:
            mapping[:3] = b"new"
            os.utime(file.fileno(), (1000, 1000))
    assert os.stat(f"{MOUNTS[1]}/dated").st_mtime == 1000


for test in (a_lookup_does_not_hide_the_end_from_an_open_file, a_mapped_write_does_not_undo_a_later_utimes,
             io_uring_truncates_to_the_size_that_another_host_has_changed,
             a_follower_sees_each_line_once_and_in_order, write_only_handles_agree_with_cached_and_mapped_pages,
             a_busy_mapping_does_not_undo_write_only_handles, each_read_sees_the_calls_before_it,
             a_call_does_not_hide_the_end_from_the_next_read, a_reader_gets_no_zeros_after_a_truncation,
             a_reader_does_not_zero_a_write_after_a_truncation,
             readers_never_see_half_a_transaction, locked_updates_are_not_lost,
             each_kind_of_lock_excludes_and_passes_a_mapping_on, a_lock_file_passes_a_mapping_of_another_file_on,
             an_unlock_leaves_no_dirty_page, an_unlock_writes_back_the_stores_of_another_process,
             the_close_of_a_description_leaves_the_lock_of_the_next,
             a_lock_holder_reads_up_to_the_end_that_the_last_one_left):
    test()
    print(test.__name__.replace("_", " "), flush=True)
