"""The program of write_verifier.sh: it changes files, ends the node, and checks what fsync says when the node is back."""
import errno
import fcntl
import os
import signal
import subprocess
import sys
import time

FS_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, b"\2\0\0\0"


def fsync_fails(descriptor):
    try:
        os.fsync(descriptor)
    except OSError as error:
        assert error.errno == errno.EIO, error
        return True
    return False


def contents(path):
    with open(path, "rb") as file:
        return file.read()


def main(outage, work, name, node, chordfs):
    here, there = f"{work}/mnt/m/{name}", f"{work}/mnt/n/{name}"
    os.mkdir(here)
    files = {one: os.open(f"{here}/{one}", os.O_CREAT | os.O_RDWR) for one in ("first", "second", "untouched")}
    for descriptor in files.values():
        os.write(descriptor, b"old")
        os.fsync(descriptor)
    # The second mount ends the delegation, so that changes go to the node at once.
    reader = os.open(f"{there}/first", os.O_RDONLY)
    second_handle = os.open(f"{here}/first", os.O_RDWR)
    directory, top = os.open(here, os.O_RDONLY), os.open(f"{work}/mnt/m", os.O_RDONLY)
    disk = os.open(f"{work}/data", os.O_RDONLY)

    for one in ("first", "second"):
        os.pwrite(files[one], b"newer", 0)
        os.close(os.dup(files[one]))
    os.symlink("first", f"{here}/name")
    link = os.lstat(f"{here}/name").st_ino
    assert os.pread(reader, 9, 0) == b"newer"
    os.kill(int(node), signal.SIGKILL)
    if outage == "power":
        fcntl.ioctl(disk, FS_IOC_SHUTDOWN, WITHOUT_FLUSH)
    os.close(disk)
    with open(f"{work}/link", "w") as file:
        file.write(f"{link:x}")
    os.mknod(f"{work}/down")
    while not os.path.exists(f"{work}/back"):
        time.sleep(0.05)

    failed = {one for one, descriptor in {**files, "name": directory}.items() if fsync_fails(descriptor)}
    lost = {one for one in ("first", "second") if contents(f"{there}/{one}") == b"old"}
    if not os.path.lexists(f"{there}/name"):
        lost.add("name")
    assert lost <= failed, f"fsync has succeeded for lost changes: {lost - failed}"
    assert "untouched" not in failed
    assert outage == "power" or not failed, f"a crash has failed {failed}"
    assert fsync_fails(second_handle) == ("first" in failed), "each handle hears of the loss"
    subprocess.run([chordfs, "ls", f"{work}/mnt/m"], check=True, stdout=subprocess.DEVNULL)
    assert fsync_fails(top) or not lost, "the sync of the mount hears of the loss, also after a command"

    in_ring = b"old" if "first" in lost else b"newer"
    for descriptor in (files["first"], reader):
        assert (os.fstat(descriptor).st_size, os.pread(descriptor, 9, 0)) == (len(in_ring), in_ring)
    for one, descriptor in files.items():
        os.pwrite(descriptor, b"latest", 0)
        os.fsync(descriptor)
        assert contents(f"{there}/{one}") == b"latest"
    assert os.pread(reader, 9, 0) == b"latest"
    os.fsync(directory)
    os.fsync(top)
    print("lost:", *sorted(lost) or ["nothing"])


main(*sys.argv[1:])
