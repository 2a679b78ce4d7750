#!/usr/bin/env python3
"""What programs can do with what has no name any more; still_referred.sh compares a mount with a native directory.

  HERE THERE SECONDS          uses files and directories of HERE, removes them by way of THERE, waits, tells each result
  handle PATH FILE            keeps the file's handle in FILE
  by_handle TOP FILE          prints what that file, on the mount at TOP, has in it
"""
import ctypes
import os
import shutil
import subprocess
import sys
import time

from posix_calls import AS_ROOT, attempt, libc
from posix_handles import Handle, handle_of, opened


def files(here):
    """Name: how a file of that name is used, as a path that goes on leading to it."""
    for name in ("path", "replaced", "bound"):
        with open(f"{here}/{name}", "w") as file:
            file.write("contents")
    uses = {name: f"/proc/self/fd/{os.open(f'{here}/{name}', os.O_PATH)}" for name in ("path", "replaced")}
    if AS_ROOT:
        target = f"{here}/mounted_on"
        with open(target, "w"):
            pass
        subprocess.run(["mount", "--bind", f"{here}/bound", target], check=True)
        uses["bound"] = target
    return uses


def use_file(path):
    yield "read", attempt(lambda: open(path).read())
    yield "append", attempt(lambda: open(path, "a").write("more"))
    yield "read again", attempt(lambda: open(path).read())
    yield "chmod", attempt(os.chmod, path, 0o600)
    yield "utime", attempt(os.utime, path, (1, 2))
    yield "truncate", attempt(os.truncate, path, 3)
    yield "stat", attempt(lambda: (os.stat(path).st_nlink, os.stat(path).st_size, os.stat(path).st_mode))
    yield "setxattr", attempt(os.setxattr, path, "user.a", b"b")
    yield "getxattr", attempt(os.getxattr, path, "user.a")


def use_directory(fd):
    yield "list", attempt(os.listdir, fd)
    yield "list .", attempt(os.listdir, ".")
    yield "chmod", attempt(os.fchmod, fd, 0o700)
    yield "utime", attempt(os.utime, fd, (1, 2))
    yield "stat", attempt(lambda: (os.fstat(fd).st_nlink, os.fstat(fd).st_mode))
    yield "mkdir", attempt(os.mkdir, "x")
    yield "create", attempt(os.open, "x", os.O_CREAT | os.O_WRONLY)
    yield "lookup", attempt(os.stat, "x")
    yield "dot-dot", attempt(lambda: sorted(os.listdir("..")) != [])


def main(here, there, seconds):
    here, there = os.path.abspath(here), os.path.abspath(there)
    os.makedirs(f"{here}/up/in/below")
    uses = files(here)
    os.chdir(f"{here}/up/in")
    fd = os.open(".", os.O_RDONLY)
    shutil.copy("/bin/sleep", f"{here}/program")
    program = subprocess.Popen([f"{here}/program", "1000"])
    os.rmdir(f"{there}/up/in/below")
    os.rmdir(f"{there}/up/in")
    for name in ("path", "bound", "program"):
        os.unlink(f"{there}/{name}")
    with open(f"{there}/new", "w") as file:
        file.write("the new one")
    os.rename(f"{there}/new", f"{there}/replaced")
    time.sleep(seconds)
    for name, path in uses.items():
        for what, seen in use_file(path):
            print(name, what, seen)
    for what, seen in use_directory(fd):
        print("directory", what, seen)
    print("program", attempt(lambda: len(open(f"/proc/{program.pid}/exe", "rb").read()) == os.stat("/bin/sleep").st_size))
    program.kill()
    program.wait()
    os.chdir("/")
    if "bound" in uses:
        subprocess.run(["umount", uses["bound"]], check=True)
    for name in ("mounted_on", "replaced"):
        if os.path.exists(f"{here}/{name}"):
            os.unlink(f"{here}/{name}")
    os.rmdir(f"{here}/up")


if sys.argv[1] == "handle":
    with open(sys.argv[3], "wb") as file:
        file.write(bytes(handle_of(sys.argv[2])))
elif sys.argv[1] == "by_handle":
    with open(sys.argv[3], "rb") as file:
        handle = Handle.from_buffer_copy(file.read())
    print(os.read(opened(os.open(sys.argv[2], os.O_RDONLY), handle), 99).decode().strip())
else:
    main(sys.argv[1], sys.argv[2], float(sys.argv[3]))
