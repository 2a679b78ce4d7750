#!/usr/bin/env python3
"""privileges.py NATIVE ONE TWO: what a change by somebody takes from a file (security.capability, set-id bits), and who may
change its flags. Natively the kernel decides; through two mounts of one ring the same must come out. As root.
"""

import fcntl
import itertools
import os
import struct
import sys

from errors import error_of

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


def add_nodump(fd):
    fcntl.ioctl(fd, SET_FLAGS, struct.pack("<Q", struct.unpack("<Q", fcntl.ioctl(fd, GET_FLAGS, bytes(8)))[0] | NODUMP))


# Calls on a descriptor of the owner's file or directory, after another mount has changed it.
OWNER, STRANGER, GROUP = 1001, 1002, 2000
ACL = struct.pack("<I" + 5 * "HHi", 2, 1, 7, -1, 2, 5, 5, 4, 5, -1, 16, 7, -1, 32, 5, -1)  # u::rwx,u:5:rx,g::rx,m::rwx,o::rx
MEANWHILE = {
    "given away": (STRANGER, STRANGER, 0o755, False),
    "root's set-id program": (0, 0, 0o6755, False),
    "set-id and capable": (OWNER, OWNER, 0o6777, True),
    "only capable": (OWNER, OWNER, 0o777, True),
    "set-gid of a foreign group": (OWNER, GROUP, 0o2666, False),
}
OWNERS_CALLS = {
    "fchmod 755": lambda fd: os.fchmod(fd, 0o755),
    "fchmod 2775": lambda fd: os.fchmod(fd, 0o2775),
    "futimens": lambda fd: os.utime(fd, (1, 1)),
    "touch": os.utime,
    "fchown of nothing": lambda fd: os.fchown(fd, -1, -1),
    "fchown": lambda fd: os.fchown(fd, -1, os.getgid()),
    "setfacl": lambda fd: os.setxattr(fd, "system.posix_acl_access", ACL),
    "chattr": add_nodump,
}
WRITERS_CALLS = {
    "write": lambda fd: os.write(fd, b"x"),
    "ftruncate": lambda fd: os.ftruncate(fd, 1),
    "fallocate": lambda fd: os.posix_fallocate(fd, 0, 10),
    "fchmod 755 as a writer": OWNERS_CALLS["fchmod 755"],
    "fchown of nothing as a writer": OWNERS_CALLS["fchown of nothing"],
}
CASES = [*(("file", os.O_RDONLY, *call) for call in OWNERS_CALLS.items()),
         *(("file", os.O_RDWR, *call) for call in WRITERS_CALLS.items()),
         *(("directory", os.O_RDONLY, call, OWNERS_CALLS[call]) for call in ("fchmod 755", "fchmod 2775", "touch", "fchown"))]


def on_descriptors(meanwhile, caller, changes, calls):
    uid, gid, mode, is_capable = MEANWHILE[meanwhile]
    os.mkdir(f"{calls}/{meanwhile} {caller}")
    names = [f"{meanwhile} {caller}/{kind}, {call}" for kind, _, call, _ in CASES]
    descriptors = []
    for name, (kind, flags, _, _) in zip(names, CASES):
        (os.mkdir if kind == "directory" else os.mknod)(f"{calls}/{name}", 0o644)
        os.chown(f"{calls}/{name}", OWNER, OWNER)
        descriptors.append(os.open(f"{calls}/{name}", flags))
    for name in names:
        os.chown(f"{changes}/{name}", uid, gid)
        os.chmod(f"{changes}/{name}", mode)
        if is_capable and "/file" in name:
            os.setxattr(f"{changes}/{name}", "security.capability", CAPABILITY)
    if caller == uid != OWNER:
        # Without this the kernel refuses the new owner before it asks the mount.
        for fd in descriptors:
            os.fstat(fd)
    os.setgid(caller)
    os.seteuid(caller)
    errors = [error_of(case[3], fd) for case, fd in zip(CASES, descriptors)]
    os.seteuid(0)
    os.setgid(0)
    seen = {}
    for name, error, fd in zip(names, errors, descriptors):
        os.close(fd)
        found = os.stat(f"{changes}/{name}")
        seen[name] = os.strerror(error), oct(found.st_mode), found.st_uid, found.st_gid, sorted(os.listxattr(f"{changes}/{name}"))
    return seen


os.setgroups([])
for row in itertools.product(MEANWHILE, (OWNER, STRANGER)):
    should, seen = on_descriptors(*row, native, native), on_descriptors(*row, one, two)
    if not os.path.exists("/proc/self/syscall"):
        # The mount cannot tell these calls from the kernel's own before a write. They may succeed, but must change nothing.
        seen |= {name: (should[name][0], *seen[name][1:]) for name in seen
                 if name.endswith("as a writer") and seen[name][0] == os.strerror(0)}
    wrong += [f"{name}: {seen[name]}, natively {should[name]}" for name in should if seen[name] != should[name]]

print("\n".join(wrong[:40]) or f"      {len(CHANGES)} changes by two users through two mounts: as natively")
sys.exit(bool(wrong))
