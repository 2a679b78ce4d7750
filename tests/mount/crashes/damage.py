"""The faults and the workload of damage.sh. Usage: damage.py SEED FUNCTION ARGUMENT..."""
import collections
import contextlib
import errno
import os
import pathlib
import random
import re
import struct
import sys

SECTOR = 512
FILES_MAX = 60
# Inline data, a block among the records, and block files.
SIZES = (100, 3000, 3000, 12_000, 70_000, 150_000, 400_000)
# damage_calls.c has the same numbers and the same layout.
CALLS = {"open": 1, "read": 2, "write": 3, "sync": 4, "name": 5}
PLAN = struct.Struct("5i16s")
ERRORS = {"EIO": list(CALLS), "ENOSPC": ["write", "sync", "name"], "ENOMEM": ["open", "read", "write"], "EMFILE": ["open"]}


def choose(*lists):
    print(*(random.choice(one.split()) for one in lists))


def damage_file(kind, directory, pattern):
    """Each sort of file is equally likely, or blocks would get nearly all the damage."""
    sorts = collections.defaultdict(list)
    for path in sorted(pathlib.Path(directory).rglob("*")):
        name = str(path.relative_to(directory))
        with contextlib.suppress(FileNotFoundError):
            if path.is_file() and re.search(pattern, name) and (kind == "remove" or path.stat().st_size > 0):
                sorts["blocks" if name.startswith("blocks/") else re.sub(r"\d+|\.old\.", "", name)].append(path)
    if not sorts:
        sys.exit(f"no file of {directory} matches {pattern}")
    path = random.choice(random.choice(list(sorts.values())))
    try:
        with open(path, "r+b") as file:
            # The write-ahead log ends in zeros, where damage would test little.
            contents = file.read().rstrip(b"\0") or b"\0"
            at = random.randrange(len(contents))
            if kind == "flip":
                os.pwrite(file.fileno(), bytes([contents[at] ^ 1 << random.randrange(8)]), at)
            elif kind == "zero":
                at -= at % SECTOR
                os.pwrite(file.fileno(), bytes(min(SECTOR, len(contents) - at)), at)
            elif kind == "truncate":
                file.truncate(at)
            elif kind == "remove":
                path.unlink()
            else:
                sys.exit(f"unknown kind of damage: {kind}")
    except FileNotFoundError:  # The running node has just removed it.
        return damage_file(kind, directory, pattern)
    print(path.relative_to(directory), "" if kind == "remove" else f"at {at} of {len(contents)}")


def fail_calls(error, plan, pattern):
    call, skipped, failed = random.choice(ERRORS[error]), random.choice((0, 0, 1, 4)), random.choice((1, 2, 5, 30))
    below = random.choice([one for one in ("blocks/", "records/", "") if re.search(pattern, one)] or ["records/"])
    with open(plan, "r+b") as file:
        file.write(PLAN.pack(CALLS[call], getattr(errno, error), skipped, failed, 0, below.encode()))
    print(f"{below}* for {failed} {call} calls after {skipped}")


def end_failures(plan):
    """Prints how many calls have failed."""
    with open(plan, "r+b") as file:
        _, _, skipped, failed, seen, _ = PLAN.unpack(file.read(PLAN.size))
        os.pwrite(file.fileno(), bytes(4), 0)
    print(min(max(seen - skipped, 0), failed))


def change(*tops):
    """Makes the same changes in all trees. No file is overwritten, so a block is needed as long as its inode exists."""
    def new_name():
        return f"{random.randrange(8)}/{random.getrandbits(64):x}"

    for size in SIZES:
        name, contents = new_name(), random.randbytes(size)
        for top in tops:
            with open(f"{top}/{name}", "xb") as file:
                file.write(contents)
                file.flush()
                os.fsync(file.fileno())
    names = sorted(path.relative_to(tops[0]) for path in pathlib.Path(tops[0]).glob("*/*"))
    random.shuffle(names)
    target = new_name()
    for top in tops:
        os.rename(f"{top}/{names[0]}", f"{top}/{target}")
        for name in names[FILES_MAX:]:
            os.unlink(f"{top}/{name}")


if __name__ == "__main__":
    random.seed(" ".join(sys.argv[1:3]))
    {one.__name__: one for one in (choose, damage_file, fail_calls, end_failures, change)}[sys.argv[2]](*sys.argv[3:])
