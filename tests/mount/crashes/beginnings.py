"""Parts of beginnings.sh: programs that say what they were told, and checks that a beginning of it is there.

    beginnings.py archive ARCHIVE                 many small files and some larger ones
    beginnings.py commit DIR TOLD                 commits to a Git repository, until the mount is killed
    beginnings.py insert DIR TOLD                 one SQLite transaction after the other, until the mount is killed
    beginnings.py check-tar|check-git|check-sqlite DIR TOLD [FAILED]
"""
import io
import os
import random
import re
import shutil
import sqlite3
import subprocess
import sys
import tarfile


def members():
    """Some thousand files, in directories of some fifty: (name, contents, mode)."""
    chance = random.Random(1)
    for i in range(4000):
        size = 300_000 if i % 97 == 0 else chance.randrange(1, 9000)
        yield f"d{i // 50}/f{i}", chance.randbytes(size), (0o644, 0o600, 0o755)[i % 3]


def archive(path):
    with tarfile.open(path, "w") as tar:
        for name, contents, mode in members():
            info = tarfile.TarInfo(name)
            info.size, info.mode, info.mtime = len(contents), mode, 1_000_000_000 + len(contents)
            tar.addfile(info, io.BytesIO(contents))


def tell(told, text):
    with open(told, "a") as file:
        file.write(f"{text}\n")


def last(told, what):
    said = [int(line.split()[1]) for line in open(told) if line.startswith(what)]
    return max(said, default=0)


def git(directory, *arguments):
    # Git itself syncs nothing here: the order in which things reach the ring is enough.
    return subprocess.run(["git", "-C", directory, "-c", "core.fsync=none", "-c", "gc.auto=0", "-c", "user.name=test",
                           "-c", "user.email=test@localhost", *arguments], check=True, capture_output=True, text=True).stdout


def commit(directory, told):
    git(".", "init", "-q", directory)
    for i in range(1, 100_000):
        with open(f"{directory}/file", "w") as file:
            file.write(f"{i}\n" * i)
        git(directory, "add", "file")
        git(directory, "commit", "-qm", str(i))
        tell(told, f"done {i}")
        if i % 4 == 0:
            file = os.open(directory, os.O_RDONLY)
            os.fsync(file)
            tell(told, f"synced {i}")


def insert(directory, told):
    os.mkdir(directory)
    database = sqlite3.connect(f"{directory}/db", isolation_level=None)
    database.execute("create table t (i integer primary key, text)")
    for i in range(1, 1_000_000):
        database.execute("insert into t values (?, ?)", (i, str(i) * 300))
        tell(told, f"synced {i}")


def check_tar(directory, told, failed):
    expected = list(members())
    names = [name for name, _, _ in expected]
    named = len(open(told).readlines())  # tar names a file before it makes it, and goes on after a failure.
    if failures := re.findall(r"^tar: (d\d+/f\d+): ", open(failed).read(), re.M):
        named = names.index(failures[0]) + 1
    there = [os.path.exists(f"{directory}/{name}") for name, _, _ in expected]
    count = sum(there)
    assert all(there[:count]), f"of {count} files some are missing, the first is {expected[there.index(False)][0]}"
    assert count <= named, f"{count} files are there, {named} were begun"
    for name, contents, mode in expected[: max(count - 1, 0)]:
        found = os.stat(f"{directory}/{name}")
        with open(f"{directory}/{name}", "rb") as file:
            assert file.read() == contents, f"{name}, {found.st_size} bytes, is not as it was unpacked"
        assert found.st_mode & 0o777 == mode, f"{name} has the mode {found.st_mode:o}"
        assert found.st_mtime == 1_000_000_000 + len(contents), f"{name} has another time"
    return f"{count} of {named} files"


def check_git(directory, told, _):
    done, synced = last(told, "done"), last(told, "synced")
    try:
        head = int(git(directory, "log", "-1", "--format=%s"))
    except subprocess.CalledProcessError as error:
        assert synced == 0, error.stderr
        return "no commit yet"
    assert synced <= head <= done + 1, f"commit {head} is the last, {done} were made, {synced} synced"
    messages = git(directory, "log", "--format=%s").split()
    assert messages == [str(i) for i in range(head, 0, -1)], messages
    git(directory, "fsck", "--full", "--strict")
    assert git(directory, "show", "HEAD:file") == f"{head}\n" * head
    return f"{head} of {done} commits"


def check_sqlite(directory, told, _):
    synced = last(told, "synced")
    if synced == 0:
        return "no row yet"
    # A copy: the dead mount's lock on the original lasts as long as its session.
    copy = shutil.copytree(directory, f"{told}.copy")
    database = sqlite3.connect(f"{copy}/db")
    assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
    rows = database.execute("select i, text from t order by i").fetchall()
    assert rows == [(i, str(i) * 300) for i in range(1, len(rows) + 1)], "rows are missing or wrong"
    assert synced <= len(rows) <= synced + 1, f"{len(rows)} rows are there, {synced} were committed"
    return f"{len(rows)} rows"


if __name__ == "__main__":
    work = {"archive": archive, "commit": commit, "insert": insert, "check-tar": check_tar, "check-git": check_git,
            "check-sqlite": check_sqlite}[sys.argv[1]]
    result = work(*sys.argv[2:])
    if result:
        print(result)
