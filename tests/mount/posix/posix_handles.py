"""Scenarios of posix_basics.py: file handles, as NFS servers keep them, once the kernel has forgotten what they name."""
import ctypes
import os

from posix_calls import AT_FDCWD, attempt, checked, libc, read, write
from posix_scenarios import scenario_of_root


class Handle(ctypes.Structure):
    _fields_ = [("size", ctypes.c_uint), ("type", ctypes.c_int), ("bytes", ctypes.c_char * 128)]


def handle_of(path):
    handle, mount = Handle(128), ctypes.c_int()
    checked(libc.name_to_handle_at(AT_FDCWD, os.fsencode(path), ctypes.byref(handle), ctypes.byref(mount), 0))
    return handle


def opened(top, handle, flags=os.O_RDONLY):
    return checked(libc.open_by_handle_at(top, ctypes.byref(handle), flags))


def through(top, handle, call, flags=os.O_RDONLY):
    """What a call says of what the handle names."""
    fd = opened(top, handle, flags)
    try:
        return call(fd)
    finally:
        os.close(fd)


def forget():
    """Also of files that were just removed: their handles are then asked for."""
    os.sync()
    with open("/proc/sys/vm/drop_caches", "w") as caches:
        caches.write("2")


@scenario_of_root
def file_handles():
    top = os.open(".", os.O_RDONLY)
    os.makedirs("a/b/c")
    write("a/b/f", b"contents")
    write("a/b/moved", b"moved")
    write("a/b/gone")
    write("a/b/linked", b"linked")
    os.link("a/b/linked", "a/second")
    os.mkdir("a/b/gone_too")
    names = ("a", "a/b", "a/b/c", "a/b/f", "a/b/moved", "a/b/gone", "a/b/gone_too", "a/b/linked")
    handles = {name: handle_of(name) for name in names}
    inos = {name: os.stat(name).st_ino for name in names}
    forget()
    for name in names:
        yield f"{name} is found again", attempt(through, top, handles[name], lambda fd: os.fstat(fd).st_ino) == inos[name]
    forget()
    yield "read", attempt(through, top, handles["a/b/f"], lambda fd: os.read(fd, 99))
    yield "listed", sorted(attempt(through, top, handles["a/b"], os.listdir))
    forget()
    here = os.readlink(f"/proc/self/fd/{top}")
    where = attempt(through, top, handles["a/b/c"], lambda fd: os.readlink(f"/proc/self/fd/{fd}"))
    yield "where a directory is", os.path.relpath(where, here)
    forget()
    parent = attempt(through, top, handles["a/b/c"], lambda fd: os.stat("..", dir_fd=fd).st_ino)
    yield "its parent", parent == inos["a/b"]
    os.rename("a/b/moved", "a/other")
    os.unlink("a/b/gone")
    os.rmdir("a/b/gone_too")
    os.unlink("a/b/linked")
    forget()
    for name in ("a/b/moved", "a/b/linked"):
        yield f"{name} under another name", attempt(through, top, handles[name], lambda fd: os.read(fd, 99))
    for name in ("a/b/gone", "a/b/gone_too"):
        yield f"{name} was removed", attempt(opened, top, handles[name])
    yield "written", (attempt(through, top, handles["a/b/f"], lambda fd: os.write(fd, b"CON"), os.O_WRONLY), read("a/b/f"))
    os.close(top)
