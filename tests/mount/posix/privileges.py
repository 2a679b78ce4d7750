#!/usr/bin/env python3
"""privileges.py NATIVE ONE TWO: what a change by somebody takes from a file (security.capability, set-id bits), and who may
change its flags. Natively the kernel decides; through two mounts of one ring the same must come out. As root.
"""

import fcntl
import os
import struct
import sys

native, one, two = sys.argv[1:4]
CAPABILITY = struct.pack("<IIIII", 0x02000001, 1 << 10, 0, 0, 0)  # cap_net_bind_service, effective
GET_FLAGS, SET_FLAGS, SET_FLAGS_32, IMMUTABLE, NODUMP = 0x80086601, 0x40086602, 0x40046602, 0x10, 0x40
NOBODY = 65534
wrong = []


def as_user(uid, do):
    """In a process of its own; what went wrong, or "ok"."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        answer = "ok"
        try:
            if uid:
                os.setgroups([])
                os.setresgid(uid, uid, uid)
                os.setresuid(uid, uid, uid)
            do()
        except OSError as e:
            answer = os.strerror(e.errno)
        os.write(writing, answer.encode())
        os._exit(0)
    os.close(writing)
    os.waitpid(child, 0)
    answer = os.read(reading, 1000).decode()
    os.close(reading)
    return answer


def through(flags, do):
    def call(path):
        fd = os.open(path, flags)
        try:
            do(fd)
        finally:
            os.close(fd)
    return call


def copied(fd):
    other = os.open(f"/proc/self/fd/{fd}", os.O_RDONLY)
    os.copy_file_range(other, fd, 1 << 20, 0, 1 << 20)


CHANGES = {
    "write": through(os.O_WRONLY, lambda fd: os.write(fd, b"more")),
    "append": through(os.O_WRONLY | os.O_APPEND, lambda fd: os.write(fd, b"more")),
    "append, open for both": through(os.O_RDWR | os.O_APPEND, lambda fd: os.write(fd, b"more")),
    "append in sync": through(os.O_WRONLY | os.O_APPEND | os.O_SYNC, lambda fd: os.write(fd, b"more")),
    "truncate": lambda path: os.truncate(path, 3),
    "ftruncate": through(os.O_RDWR, lambda fd: os.ftruncate(fd, 5000)),
    "O_TRUNC": through(os.O_WRONLY | os.O_TRUNC, lambda fd: None),
    "fallocate": through(os.O_RDWR, lambda fd: os.posix_fallocate(fd, 0, 3 << 20)),
    "copy_file_range": through(os.O_RDWR, copied),
    "read": through(os.O_RDONLY, lambda fd: os.read(fd, 10)),
    "chown": lambda path: os.chown(path, 5, 5),
}


def left(path):
    try:
        return os.getxattr(path, "security.capability") == CAPABILITY, oct(os.stat(path).st_mode)
    except OSError as e:
        return os.strerror(e.errno), oct(os.stat(path).st_mode)


def after(change, uid, makes, changes, looks):
    """Made privileged through one place, changed through another, and looked at through a third; twice, for what they keep."""
    seen = []
    name = f"{change.replace(' ', '-')}-{uid}"
    with open(f"{makes}/{name}", "wb") as f:
        f.write(bytes(2 << 20))
    for _ in range(2):
        os.chmod(f"{makes}/{name}", 0o6777)
        os.setxattr(f"{makes}/{name}", "security.capability", CAPABILITY)
        before = left(f"{changes}/{name}")
        seen.append((before, as_user(uid, lambda: CHANGES[change](f"{changes}/{name}")), left(f"{looks}/{name}")))
    os.unlink(f"{makes}/{name}")
    return seen


for change in CHANGES:
    for uid in (0, NOBODY):
        should = after(change, uid, native, native, native)
        for places in ((one, one, one), (one, two, one), (one, two, two)):
            seen = after(change, uid, *places)
            if seen != should:
                wrong.append(f"{change} by {uid}, {[os.path.basename(p) for p in places]}: {seen}, natively {should}")

# The file gets its set-id bits through another mount while it is open here.
for change, do in (("write", lambda fd: os.write(fd, b"x")), ("truncate", lambda fd: os.ftruncate(fd, 1))):
    with open(f"{two}/open-{change}", "w+b") as file:
        os.chmod(f"{one}/open-{change}", 0o6777)
        os.stat(file.name)
        seen = as_user(NOBODY, lambda: do(file.fileno())), oct(os.stat(file.name).st_mode)
        if seen != ("ok", "0o100777"):
            wrong.append(f"{change} of an open file that has become set-id: {seen}")


def set_flags(path, command, flags):
    fd = os.open(path, os.O_RDONLY)
    try:
        fcntl.ioctl(fd, command, struct.pack("<Q", flags))
    finally:
        os.close(fd)


def flags_of(path):
    fd = os.open(path, os.O_RDONLY)
    try:
        return struct.unpack("<Q", fcntl.ioctl(fd, GET_FLAGS, bytes(8)))[0] & 0xFFFFFFFF
    finally:
        os.close(fd)


# The second number comes to the mount as Linux before 5.13 sends both: unchecked.
path = f"{one}/flags"
open(path, "w").close()
for command in (SET_FLAGS, SET_FLAGS_32):
    for uid, wanted, may in ((0, IMMUTABLE, True), (NOBODY, 0, False), (NOBODY, IMMUTABLE | NODUMP, False), (0, 0, True)):
        before = flags_of(path)
        said = as_user(uid, lambda: set_flags(path, command, wanted))
        if (said == "ok") != may or flags_of(path) != (wanted if may else before):
            wrong.append(f"flags {wanted:x} by {uid} with {command:x}: {said}, and they are {flags_of(path):x}")
    os.chown(path, NOBODY, NOBODY)
    for wanted, may in ((NODUMP, True), (IMMUTABLE, False), (0, True)):
        before = flags_of(path)
        said = as_user(NOBODY, lambda: set_flags(path, command, wanted))
        if (said == "ok") != may or flags_of(path) != (wanted if may else before):
            wrong.append(f"flags {wanted:x} by their owner with {command:x}: {said}, and they are {flags_of(path):x}")
    os.chown(path, 0, 0)

print("\n".join(wrong[:20]) or f"      {len(CHANGES)} changes by two users through two mounts: as natively")
sys.exit(bool(wrong))
