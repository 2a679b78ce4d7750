"""subdir.sh makes the calls that no shell command makes with this script.

    subdir.py parent DIR     prints the inode that readdir(3) gives for ".."
    subdir.py handles DIR    opens the top and a directory below it by their file handles, with cold caches
"""
import ctypes
import os
import struct
import sys

libc = ctypes.CDLL(None, use_errno=True)


def parent(path):
    libc.opendir.restype = libc.readdir.restype = ctypes.c_void_p
    directory = ctypes.c_void_p(libc.opendir(os.fsencode(path)))
    while entry := libc.readdir(directory):
        if ctypes.string_at(entry + 19) == b"..":
            print(ctypes.c_uint64.from_address(entry).value)


def handles(top):
    mount = os.open(top, os.O_RDONLY)
    for path in (top, top + "/data"):
        handle = ctypes.create_string_buffer(struct.pack("Ii", 128, 0), 136)
        assert libc.name_to_handle_at(-100, os.fsencode(path), handle, ctypes.byref(ctypes.c_int()), 0) == 0
        # A remount drops the unused dentries of this filesystem, so the kernel has to look up "." and "..".
        assert libc.mount(None, os.fsencode(top), None, 32, None) == 0
        opened = libc.open_by_handle_at(mount, handle, os.O_RDONLY)
        assert opened >= 0, os.strerror(ctypes.get_errno())
        assert os.readlink(f"/proc/self/fd/{opened}") == path


if __name__ == "__main__":
    {"parent": parent, "handles": handles}[sys.argv[1]](sys.argv[2])
