"""The parts of user_namespace.sh in which a container uses the host's mount: user_namespace.py PART MOUNT-POINT"""
import contextlib
import ctypes
import errno
import itertools
import os
import pathlib
import struct
import subprocess
import sys

from errors import error_of

BASE = 300000  # The container's ID 0 on the host.
USER, GROUP = 7, 8
SYS_OPEN_TREE, SYS_MOVE_MOUNT, SYS_MOUNT_SETATTR = 428, 429, 442
AT_FDCWD, AT_EMPTY_PATH, OPEN_TREE_CLONE, MOVE_MOUNT_F_EMPTY_PATH, MOUNT_ATTR_IDMAP = -100, 0x1000, 1, 4, 0x100000


def system_call(*arguments):
    words = [ctypes.c_long(one) if isinstance(one, int) else one for one in arguments]
    if (result := ctypes.CDLL(None, use_errno=True).syscall(*words)) < 0:
        raise OSError(ctypes.get_errno(), f"system call {arguments[0]}")
    return result


@contextlib.contextmanager
def user_namespace():
    with subprocess.Popen(["unshare", "--user", "sh", "-c", "echo; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as first:
        first.stdout.readline()
        for kind in ("uid", "gid"):
            pathlib.Path(f"/proc/{first.pid}/{kind}_map").write_text(f"0 {BASE} 1000")
        yield f"/proc/{first.pid}/ns/user"


def run_inside(namespace, directory, script, *, user=0, group=0):
    subprocess.run(["nsenter", f"--user={namespace}", f"--setuid={user}", f"--setgid={group}", "sh", "-ec", script],
                   cwd=directory, check=True)


def id_mapped(namespace, directory):
    """Returns the new mount's path."""
    tree = system_call(SYS_OPEN_TREE, AT_FDCWD, bytes(directory), OPEN_TREE_CLONE)
    with open(namespace) as mapping:
        attributes = struct.pack("QQQQ", MOUNT_ATTR_IDMAP, 0, 0, mapping.fileno())
        system_call(SYS_MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, attributes, len(attributes))
    (point := pathlib.Path(f"mapped-{directory.name}")).mkdir()
    system_call(SYS_MOVE_MOUNT, tree, b"", AT_FDCWD, bytes(point), MOVE_MOUNT_F_EMPTY_PATH)
    return point


def root_keeps_set_gid(namespace, top):
    # Its capabilities do not cover a file whose group has no mapping.
    for group, is_kept in ((BASE + GROUP, True), (GROUP, False)):
        for make in (pathlib.Path.mkdir, pathlib.Path.touch):
            make(path := top / f"{make.__name__}-{group}")
            os.chown(path, BASE, group)
            for command in ("chmod 2750", f"setfacl -m u:{USER}:rwx"):
                path.chmod(0o2755)
                run_inside(namespace, top, f"{command} {path.name}")
                assert bool(path.stat().st_mode & 0o2000) == is_kept, f"{command} {path.name}: {path.stat().st_mode:o}"


def idmap_works(namespace, top):
    (volume := top / "volume").mkdir()
    volume.chmod(0o777)
    writes = {"appended": ">>", "overwritten": "1<>", "truncated": ">"}
    for name in (*writes, "removed"):
        (volume / name).write_text("program")
        (volume / name).chmod(0o4777)
    os.fsync(os.open(top, os.O_RDONLY))
    mapped = id_mapped(namespace, volume)
    run_inside(namespace, mapped, "touch file; mkdir directory; mkfifo fifo; ln -s file link; rm removed", user=USER, group=GROUP)
    for name in ("file", "directory", "fifo", "link"):
        for directory, base in ((volume, 0), (mapped, BASE)):
            found = (directory / name).lstat()
            assert (found.st_uid, found.st_gid) == (base + USER, base + GROUP), (directory, name, found)
    for name, redirection in writes.items():
        run_inside(namespace, mapped, f"echo changed {redirection}{name}", user=USER, group=GROUP)
        assert not (volume / name).stat().st_mode & 0o4000, f"the {name} file is still set-uid"


def idmap_keeps_set_gid(namespace, top):
    """The caller is in the container, or uses the ID-mapped mount without a user namespace, as with systemd-homed."""
    (volume := top / "set-gid").mkdir()
    mapped = id_mapped(namespace, volume)
    ways = {"inside": ["nsenter", f"--user={namespace}", f"--setuid={USER}", f"--setgid={GROUP}"],
            "outside": ["setpriv", f"--reuid={BASE + USER}", f"--regid={BASE + GROUP}", "--clear-groups"]}
    file, directory, acl = pathlib.Path.touch, pathlib.Path.mkdir, "setfacl -m g::rwx,m::rwx"
    cases = ((file, GROUP, 0o644, "chmod 2775", 0o2775), (file, GROUP + 1, 0o644, "chmod 2775", 0o775),
             (directory, GROUP, 0o2755, acl, 0o2775), (file, GROUP, 0o2755, acl, 0o2775), (file, GROUP + 1, 0o2644, acl, 0o674),
             (file, GROUP, 0o2666, "echo more >>", 0o2666), (file, GROUP, 0o2666, "truncate -s 1", 0o2666),
             (file, GROUP, 0o2776, "echo more >>", 0o776))
    for way, enter in ways.items():
        for number, (make, group, mode, command, wanted) in enumerate(cases):
            make(path := volume / f"{way}-{number}")
            os.chown(path, USER, group)
            path.chmod(mode)
            subprocess.run([*enter, "sh", "-ec", f"{command} {path.name}"], cwd=mapped, check=True)
            assert path.stat().st_mode & 0o7777 == wanted, f"{command} {path.name}: {path.stat().st_mode:o}"
    # This caller uses the plain mount, and only sees the other one.
    for entry, group in itertools.product(("o::rx", "u:9:rx"), (GROUP, GROUP + 1)):
        (path := volume / f"plain-{entry}-{group}").touch()
        os.chown(path, USER, group)
        path.chmod(0o2750)
        subprocess.run(["setfacl", "-m", entry, path.name], cwd=volume, user=USER, group=GROUP, extra_groups=[], check=True)
        assert bool(path.stat().st_mode & 0o2000) == (group == GROUP), f"{path.name}: {path.stat().st_mode:o}"


def idmap_is_refused(namespace, top):
    assert error_of(id_mapped, namespace, top) == errno.EINVAL


with user_namespace() as container:
    globals()[sys.argv[1]](container, pathlib.Path(sys.argv[2]))
