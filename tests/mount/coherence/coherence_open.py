#!/usr/bin/env python3
"""coherence_open.py ONE TWO: one file, open through both mounts all the while, written through either without fsync.

What write(2), ftruncate(2) and fallocate(2) have said counts: the next read, stat, SEEK_DATA or look at a mapped page
through the other mount shows it. A model of the contents judges. Ends with 1 and a line for each difference.
"""

import mmap
import os
import random
import sys

from settings import sized

one, two = sys.argv[1:3]
rng = random.Random(11)
wrong = []
SMALL, LARGE = 3000, 700_000


def play(name, size_max, turns):
    model = bytearray()
    for mount in (one, two):
        os.listdir(mount)
    first = os.open(f"{one}/{name}", os.O_CREAT | os.O_RDWR, 0o644)
    second = os.open(f"{two}/{name}", os.O_RDWR)
    appending = [os.open(f"{mount}/{name}", os.O_WRONLY | os.O_APPEND) for mount in (one, two)]
    files, did = [first, second], []

    def check(turn, what, seen, should):
        if seen == should:
            return
        at = next((i for i, (a, b) in enumerate(zip(seen, should)) if a != b), min(len(seen), len(should)))
        wrong.append(f"{name}, turn {turn} {did}, {what}: {len(seen)} bytes for {len(should)}, the first difference at {at}")

    for turn in range(turns):
        doer = rng.randrange(2)
        did = [f"by {doer}, {len(model)} bytes"]
        # Often several in a row, of which the first few are committed and the rest is kept.
        for _ in range(rng.choice([1, 1, 2, 5])):
            kind = rng.choice(["write", "write", "write", "append", "truncate", "punch"])
            data = os.urandom(rng.randrange(1, 4000)) if size_max == SMALL else os.urandom(rng.randrange(1, 90_000))
            if kind == "write":
                offset = rng.randrange(size_max)
                os.pwrite(files[doer], data, offset)
                if len(model) < offset:
                    model.extend(bytes(offset - len(model)))
                model[offset:offset + len(data)] = data
                did.append(f"write {len(data)} at {offset}")
            elif kind == "append":
                os.write(appending[doer], data)
                model.extend(data)
                did.append(f"append {len(data)}")
            elif kind == "truncate" and (len(model) > 2 * size_max or rng.random() < 0.2):
                size = rng.randrange(size_max)
                os.ftruncate(files[doer], size)
                del model[size:]
                model.extend(bytes(size - len(model)))
                did.append(f"truncate to {size}")
        looker = rng.choice([1 - doer, 1 - doer, doer])
        did.append(f"seen by {looker}")
        size = os.fstat(files[looker]).st_size
        if size != len(model):
            wrong.append(f"{name}, turn {turn} {did}: a size of {size}, and should be {len(model)}")
        offset = rng.randrange(len(model) + 1)
        length = rng.randrange(1, 20_000)
        check(turn, f"read at {offset}", os.pread(files[looker], length, offset), bytes(model[offset:offset + length]))
        if model and size == len(model) and rng.random() < 0.3:
            with mmap.mmap(files[looker], len(model), prot=mmap.PROT_READ) as pages:
                check(turn, "mapped", pages[:], bytes(model))
        if len(wrong) > 10:
            break
    for file in files:
        check("at the end", "all", os.pread(file, len(model) + 1, 0), bytes(model))
    for file in files + appending:
        os.close(file)


def play_mapped(turns):
    """A byte changed through memory here, another of the same page by write(2) there: both stay."""
    for turn in range(turns):
        for mount in (one, two):
            os.listdir(mount)
        with open(f"{one}/mapped", "wb") as file:
            file.write(b"." * 8192)
        first, second = (os.open(f"{mount}/mapped", os.O_RDWR) for mount in (one, two))
        with mmap.mmap(first, 8192) as pages:
            pages[4200] = ord("A")
            os.pwrite(second, b"B", 4100)
            if turn % 2:
                pages.flush()
        os.close(first)
        os.close(second)
        for mount in (one, two):
            with open(f"{mount}/mapped", "rb") as file:
                found = file.read()
            if (found[4200], found[4100]) != (ord("A"), ord("B")):
                wrong.append(f"mapped, turn {turn}: {found[4200:4201]} and {found[4100:4101]} for A and B")


def play_opened(turns):
    """fstat(2) right after open(2), between which the other has written."""
    for turn in range(turns):
        with open(f"{one}/opened", "wb", buffering=0) as file:
            seen = os.open(f"{two}/opened", os.O_RDONLY)
            file.write(b"x" * (turn + 1))
            size = os.fstat(seen).st_size
            os.close(seen)
        if size != turn + 1:
            wrong.append(f"opened, turn {turn}: {size} bytes for {turn + 1}")


def play_grown(turns):
    """The end of a file that the other has just moved, found by read(2) or lseek(2) alone, which ask for no attributes."""
    first, second = (os.open(f"{mount}/grown", os.O_CREAT | os.O_RDWR | os.O_APPEND) for mount in (one, two))
    for turn in range(turns):
        os.ftruncate(first, 0)
        os.write(first, b"x" * 5000)
        os.ftruncate(second, 6000)
        if turn % 2:
            seen = len(os.pread(first, 1000, 5000)) + 5000
        else:
            seen = os.lseek(first, 0, os.SEEK_END)
        if seen != 6000:
            wrong.append(f"grown, turn {turn}: ends at {seen}, and should at 6000")
    os.lseek(first, 6000, os.SEEK_SET)
    for turn in range(turns):
        line = b"%d\n" % turn
        os.write(second, line)
        if os.read(first, 100) != line:
            wrong.append(f"grown, turn {turn}: a line that the other has appended is not there")
            os.lseek(first, 0, os.SEEK_END)
    os.close(first)
    os.close(second)


def play_followed(turns):
    """A reader finds the end that the other has moved either way, and finding it destroys no byte of a mapping."""
    writer = os.open(f"{two}/followed", os.O_CREAT | os.O_RDWR)
    reader = os.open(f"{one}/followed", os.O_RDONLY)
    for size in (1000, 100, 4097, 1, 5000, 0, 4096) * (turns // 7 + 1):
        os.ftruncate(writer, size)
        if (seen := os.lseek(reader, 0, os.SEEK_END)) != size:
            wrong.append(f"followed: ends at {seen}, and should at {size}")
    mapper = os.open(f"{one}/followed", os.O_RDWR)
    os.ftruncate(writer, 100)
    with mmap.mmap(mapper, 100) as mapping:
        mapping[99] = 7
        os.lseek(mapper, 0, os.SEEK_END)
        mapping.flush()
    if os.pread(writer, 1, 99) != b"\7":
        wrong.append("followed: a byte that was written through a mapping is lost")
    for file in writer, reader, mapper:
        os.close(file)


def play_set_id():
    """The other makes a file set-id that an ordinary user has open here: what he writes, or cuts off, takes that away."""
    if os.geteuid() != 0:
        return
    for what in ("write", "ftruncate"):
        with open(f"{one}/set-id", "wb") as file:
            os.fchmod(file.fileno(), 0o777)
        seen = os.open(f"{two}/set-id", os.O_RDWR)
        os.chmod(f"{one}/set-id", 0o6777)
        os.setegid(1234)
        os.seteuid(1234)
        os.write(seen, b"x") if what == "write" else os.ftruncate(seen, 1)
        os.seteuid(0)
        os.setegid(0)
        os.close(seen)
        mode = os.stat(f"{one}/set-id").st_mode & 0o7777
        if mode != 0o777:
            wrong.append(f"set-id, {what} by another user: {mode:o} is left")


play_set_id()
play_mapped(sized(6, 20))
play_opened(sized(15, 50))
play_grown(sized(30, 200))
play_followed(sized(14, 100))
play("small", SMALL, sized(60, 400))
play("large", LARGE, sized(30, 250))
for line in wrong:
    print(line)
sys.exit(1 if wrong else 0)
