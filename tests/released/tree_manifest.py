"""tree_manifest.py DIRECTORY prints one line of JSON for each entry below the directory, in a fixed order.

A line has what an upgrade must preserve. upgrade.sh runs this file with its own `open`, to skip the sparse file's
contents. That is why paths are bytes and there is no test for __main__.
"""
import hashlib
import json
import os
import stat
import sys


def entries(top, below=b""):
    for name in sorted(os.listdir(os.path.join(top, below))):
        relative = os.path.join(below, name)
        status = os.lstat(os.path.join(top, relative))
        yield relative, status
        if stat.S_ISDIR(status.st_mode):
            yield from entries(top, relative)


def attributes(path):
    # Those of ChordFS itself say where a file is stored, which may change.
    names = [name for name in os.listxattr(path, follow_symlinks=False) if not name.startswith("user.chordfs.")]
    return {name: os.getxattr(path, name, follow_symlinks=False).hex() for name in sorted(names)}


def print_manifest(top):
    name_of_inode = {}
    for relative, status in entries(top):
        path = os.path.join(top, relative)
        facts = {
            "path": os.fsdecode(relative),
            "mode": stat.filemode(status.st_mode),
            "owner": f"{status.st_uid}:{status.st_gid}",
            "links": status.st_nlink,
            "mtime": status.st_mtime_ns,
            "device": status.st_rdev,
            "attributes": attributes(path),
        }
        if stat.S_ISLNK(status.st_mode):
            facts["target"] = os.fsdecode(os.readlink(path))
        elif stat.S_ISREG(status.st_mode):
            facts["first_link"] = name_of_inode.setdefault(status.st_ino, facts["path"])
            facts["size"] = status.st_size
            with open(path, "rb") as file:
                facts["sha256"] = hashlib.file_digest(file, "sha256").hexdigest()
        print(json.dumps(facts))


print_manifest(os.fsencode(sys.argv[1]))
