#!/usr/bin/env python3
"""append_whole.py ONE TWO: what one write(2) appends stands together, also when programs on two mounts append at once and the
kernel sends it in parts: more than 1 MiB, or 1 MiB from memory that does not begin with a page.
"""

import mmap
import os
import sys

from settings import sized

RECORDS = sized(3, 12)
wrong = []


def append(path, mark, size, aligned, vectored, flags):
    # Of mapped memory the first byte begins a page; of bytes it never does.
    memory = mmap.mmap(-1, size)
    memory[:] = mark * size
    record = memory if aligned else memory[:]
    log = os.open(path, os.O_WRONLY | os.O_APPEND | flags)
    for _ in range(RECORDS):
        # The mount cannot see the size of a writev(2), as of any write from outside its PID namespace.
        if (os.writev(log, [record]) if vectored else os.write(log, record)) != size:
            os._exit(1)
    os._exit(0)


cases = [(1 << 20, False, False, 0), (1 << 20, True, False, 0), (3 << 20, True, False, 0), (3 << 20, True, True, 0),
         ((5 << 20) + 123, False, False, 0), ((2 << 20) + 123, False, True, 0)]
# Each part of a synchronous write is committed, unless the mount sees the call in /proc.
if os.geteuid() == 0 and os.path.exists("/proc/self/syscall"):
    cases.append((3 << 20, False, False, os.O_DSYNC))
for size, aligned, vectored, flags in cases:
    name = f"whole-{size}-{aligned}-{vectored}"
    open(f"{sys.argv[1]}/{name}", "w").close()
    writers = []
    for mount, mark in ((sys.argv[1], b"a"), (sys.argv[1], b"b"), (sys.argv[2], b"c")):
        child = os.fork()
        if child == 0:
            append(f"{mount}/{name}", mark, size, aligned, vectored, flags)
        writers.append(child)
    if any(os.waitpid(child, 0)[1] for child in writers):
        wrong.append(f"{name}: a write failed")
    with open(f"{sys.argv[2]}/{name}", "rb") as log:
        contents = log.read()
    if len(contents) != len(writers) * RECORDS * size:
        wrong.append(f"{name}: {len(contents)} bytes")
    torn = sum(contents[at:at + size] != contents[at:at + 1] * size for at in range(0, len(contents), size))
    if torn:
        wrong.append(f"{name}: {torn} of {len(contents) // size} records are torn")
    os.unlink(f"{sys.argv[1]}/{name}")

print("\n".join(wrong) or "      every record in one piece")
sys.exit(bool(wrong))
