"""many_pieces.py WHAT MOUNT NATIVE: files of many small pieces on a mount, beside the same on a disk."""
import errno
import os
import subprocess
import sys
import time

from settings import TIMED, sized

FEW, MANY = sized((100, 800), (400, 3200))
CUT = 3200  # One log entry removes 2,000 pieces.
BLOCK = 4096


def make(name, pieces, length=BLOCK, every=4 * BLOCK):
    fd = os.open(name, os.O_CREAT | os.O_RDWR)
    write(fd, pieces, length, every)
    return fd


def write(fd, pieces, length=BLOCK, every=4 * BLOCK):
    for i in range(pieces):
        os.pwrite(fd, b"x" * length, i * every)
    os.fsync(fd)


def runs(name):
    """Where lseek(2) finds data."""
    found = []
    fd = os.open(name, os.O_RDONLY)
    at = 0
    while True:
        try:
            begin = os.lseek(fd, at, os.SEEK_DATA)
        except OSError as error:
            assert error.errno == errno.ENXIO, error
            break
        at = os.lseek(fd, begin, os.SEEK_HOLE)
        found.append((begin, at))
    os.close(fd)
    return found


def in_proportion(what, work):
    """The time of `work` grows no faster than its pieces; each is tried in turn, so that both meet the same load."""
    few, many = [], []
    for turn in range(sized(2, 4)):
        for pieces, times in (FEW, few), (MANY, many):
            start = time.monotonic()
            work(pieces, turn)
            times.append(time.monotonic() - start)
    ratio = min(many) / min(few)
    print(f"{what}: {MANY} pieces take {ratio:.1f} times as long as {FEW}")
    assert not TIMED or ratio < 4 * MANY / FEW, (few, many)


def holes(mount, native):
    for place in mount, native:
        os.close(make(place + "/spread", 40))
        os.close(make(place + "/within", 40, length=32, every=BLOCK))
        fd = make(place + "/odd", 9, length=100, every=3 * BLOCK + 5)
        os.ftruncate(fd, 50 * BLOCK + 1)
        os.close(fd)
    for name in "spread", "within", "odd":
        assert runs(f"{mount}/{name}") == runs(f"{native}/{name}"), (name, runs(f"{mount}/{name}"))


def emptied(mount, _):
    files = {pieces: make(f"{mount}/emptied{pieces}", pieces, 32, BLOCK) for pieces in (FEW, MANY)}

    def again(pieces, _turn):
        os.ftruncate(files[pieces], 0)
        write(files[pieces], pieces, 32, BLOCK)

    in_proportion("emptied and written again", again)


def cut(mount, _):
    """What is cut off reads as zeros at once, and what it held is free after a while: also of a file without a name."""
    for name in f"{mount}/named", f"{mount}/unnamed":
        fd = make(name, CUT, 32, BLOCK)
        if name.endswith("/unnamed"):
            os.unlink(name)
        os.ftruncate(fd, BLOCK)
        os.ftruncate(fd, CUT * BLOCK)
        os.pwrite(fd, b"new", CUT // 2 * BLOCK + 5)
        os.fsync(fd)
        expected = bytearray(CUT * BLOCK)
        expected[:32] = b"x" * 32
        expected[CUT // 2 * BLOCK + 5:CUT // 2 * BLOCK + 8] = b"new"
        assert os.pread(fd, len(expected), 0) == expected
        while os.fstat(fd).st_blocks > 1:
            time.sleep(0.1)
        assert os.pread(fd, len(expected), 0) == expected
        os.close(fd)


def copied(mount, _):
    for pieces in FEW, MANY:
        os.close(make(f"{mount}/sparse{pieces}", pieces))
    in_proportion("cp", lambda pieces, turn: subprocess.run(
        ["cp", f"{mount}/sparse{pieces}", f"{mount}/copy{pieces}.{turn}"], check=True))
    subprocess.run(["cmp", f"{mount}/sparse{MANY}", f"{mount}/copy{MANY}.0"], check=True)


{"holes": holes, "emptied": emptied, "cut": cut, "copied": copied}[sys.argv[1]](*sys.argv[2:])
