"""A tree of source files: cloned, looked through, unpacked."""

import os
import random
import time

from processes import run

GIT = ("git", "-c", "user.name=bench", "-c", "user.email=bench", "-c", "commit.gpgsign=false", "-c", "gc.auto=0")


def plant(top, count):
    """Writes so many text files, the same ones each time. The median has 3 KiB, and some are far larger."""
    chance = random.Random(1)
    words = ["".join(chance.choices("abcdefghijklmnopqrstuvwxyz_", k=chance.randint(2, 12))) for _ in range(2000)]
    for i in range(count):
        folder = f"{top}/part{i % 10}/section{i % 40}"
        os.makedirs(folder, exist_ok=True)
        size = min(200_000, int(chance.lognormvariate(8, 1.2)))
        with open(f"{folder}/file{i}.txt", "w", encoding="ascii") as file:
            file.writelines(" ".join(chance.choices(words, k=10)) + "\n" for _ in range(size // 80 + 1))


def trees(stage):
    source, archive, count = f"{stage.memory}/source", f"{stage.memory}/source.tar", stage.scaled(1000)
    plant(source, count)
    run("tar", "-cf", archive, "-C", source, ".")
    run("git", "init", "-q", source)
    run(*GIT, "-C", source, "add", ".")
    run(*GIT, "-C", source, "commit", "-q", "-m", "All")

    clone = f"{stage.folder}/clone"
    status = (*GIT, "-C", clone, "status", "--porcelain")
    with stage.timed("git-clone") as timing:
        # Without --no-local, git would copy its files instead of unpacking them.
        run(*GIT, "clone", "-q", "--no-local", source, clone)
        timing.count = count
    # Git reads each file again that is of the same second as its index: the faster the clone, the more. Once is enough.
    time.sleep(1.1)
    run(*status)
    for row in ("git-status", "git-status-cold"):
        for _ in stage.passes(row):
            if row == "git-status-cold":
                stage.cold()
            with stage.timed(row) as timing:
                changes = run(*status)
                timing.count = 1
            if changes:
                raise RuntimeError(f"git sees changes in a fresh clone: {changes[:200]}")
    unpacked = f"{stage.folder}/unpacked"
    os.mkdir(unpacked)
    with stage.timed("tar-x") as timing:
        run("tar", "-xf", archive, "-C", unpacked)
        timing.count = count
