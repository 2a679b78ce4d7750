#!/usr/bin/env python3
"""append.py MOUNT: what programs of one machine write to a file is there when they read it, whichever way either goes.

Kernels differ in which of their own pages they drop when a file is written past them (O_APPEND, O_DIRECT), so a model of
the contents judges after each step, and pages are in memory before it. Ends with 1 and a line for each difference.
"""

import mmap
import os
import random
import sys
import threading

mount = sys.argv[1]
PAGE = mmap.PAGESIZE
rng = random.Random(5)
wrong = []


def differ(what, seen, should):
    if seen == should:
        return
    at = next((i for i, (a, b) in enumerate(zip(seen, should)) if a != b), min(len(seen), len(should)))
    wrong.append(f"{what}: {len(seen)} bytes for {len(should)}, from byte {at} on {seen[at:at + 8]!r} for {should[at:at + 8]!r}")


class File:
    """One file, open in every way at once, and what it should hold."""

    def __init__(self, name):
        self.path = f"{mount}/{name}"
        self.model = bytearray()
        self.both = os.open(self.path, os.O_CREAT | os.O_RDWR, 0o644)
        self.appends = os.open(self.path, os.O_WRONLY | os.O_APPEND)
        self.both_appends = os.open(self.path, os.O_RDWR | os.O_APPEND)
        self.direct = os.open(self.path, os.O_RDWR | os.O_DIRECT)
        self.aligned = mmap.mmap(-1, 16 * PAGE)

    def put(self, offset, data):
        self.model.extend(bytes(max(0, offset - len(self.model))))
        self.model[offset:offset + len(data)] = data

    def append(self):
        data = rng.randbytes(rng.choice([1, 7, 100, PAGE, PAGE + 1, 5 * PAGE - 3]))
        os.write(rng.choice([self.appends, self.appends, self.both_appends]), data)
        self.put(len(self.model), data)

    def write(self):
        data = rng.randbytes(rng.choice([1, 100, PAGE, 3 * PAGE + 5]))
        offset = rng.randrange(len(self.model) + PAGE)
        os.pwrite(self.both, data, offset)
        self.put(offset, data)

    def write_direct(self):
        pages = rng.randrange(1, 5)
        data = rng.randbytes(pages * PAGE)
        self.aligned[:len(data)] = data
        offset = rng.randrange(len(self.model) // PAGE + 2) * PAGE
        os.pwritev(self.direct, [memoryview(self.aligned)[:len(data)]], offset)
        self.put(offset, data)

    def append_once_not_appending(self):
        """fcntl(2) takes O_APPEND from a file that was opened with it: it writes anywhere from then on."""
        import fcntl
        data = rng.randbytes(rng.choice([10, PAGE]))
        offset = rng.randrange(len(self.model) + 1)
        fcntl.fcntl(self.appends, fcntl.F_SETFL, 0)
        os.pwrite(self.appends, data, offset)
        fcntl.fcntl(self.appends, fcntl.F_SETFL, os.O_APPEND)
        self.put(offset, data)

    def write_mapped(self):
        """The page stays changed in memory while others go on writing."""
        if not self.model:
            return
        with mmap.mmap(self.both, len(self.model)) as pages:
            at = rng.randrange(len(self.model))
            pages[at] = self.model[at] ^ 255
            self.model[at] ^= 255
            if rng.random() < 0.7:
                self.append()

    def resize(self):
        size = rng.randrange(len(self.model) + 2 * PAGE)
        os.ftruncate(self.both, size)
        del self.model[size:]
        self.put(size, b"")

    def extend(self):
        size = rng.randrange(1, len(self.model) + 2 * PAGE)
        os.posix_fallocate(self.both, 0, size)
        self.put(size, b"")

    def copy(self):
        length = min(len(self.model), rng.choice([100, 3 * PAGE]))
        to = len(self.model) + rng.choice([0, 10])
        done = os.copy_file_range(self.both, self.both, length, 0, to) if length else 0
        self.put(to, self.model[:done]) if done else None

    def check(self, what):
        differ(f"{what}, read", os.pread(self.both, len(self.model) + 10, 0), bytes(self.model))
        with open(self.path, "rb") as again:
            differ(f"{what}, opened and read", again.read(), bytes(self.model))
        if self.model:
            with mmap.mmap(self.both, len(self.model), prot=mmap.PROT_READ) as pages:
                differ(f"{what}, mapped", pages[:], bytes(self.model))

    def close(self):
        for fd in (self.both, self.appends, self.both_appends, self.direct):
            os.close(fd)


def steps(turns):
    for number in range(turns // 20):
        file, did = File(f"steps{number}"), []
        for _ in range(20):
            step = rng.choice([file.append] * 5 + [file.write, file.write_direct, file.append_once_not_appending,
                                                   file.write_mapped, file.resize, file.extend, file.copy])
            did.append(step.__name__)
            step()
            file.check(f"file {number}, {' '.join(did[-4:])}")
            if len(wrong) > 8:
                return
        file.close()


def follow(lines):
    """As `tail -f`: who reads at the end while another appends sees whole lines, and never bytes that nobody wrote."""
    path = f"{mount}/followed"
    line = b"a line of the log\n"
    os.close(os.open(path, os.O_CREAT | os.O_WRONLY, 0o644))
    done = threading.Event()

    def write():
        log = os.open(path, os.O_WRONLY | os.O_APPEND)
        for _ in range(lines):
            os.write(log, line)
        os.close(log)
        done.set()

    writer = threading.Thread(target=write)
    writer.start()
    seen, follower = b"", os.open(path, os.O_RDONLY)
    while not done.is_set() or len(seen) < lines * len(line):
        over = done.is_set()
        new = os.read(follower, 1 << 16)
        seen += new
        if new.count(0) or (over and not new):
            break
    writer.join()
    os.close(follower)
    differ("followed while it grew", seen, line * lines)
    with open(path, "rb") as log:
        differ("grown", log.read(), line * lines)


steps(int(sys.argv[2]))
follow(int(sys.argv[3]))
print("\n".join(wrong) or "      as the model has it")
sys.exit(bool(wrong))
