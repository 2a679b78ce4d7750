"""Several mounts work on the same files. Each row checks afterwards that the files hold what was written."""

import contextlib
import fcntl
import functools
import itertools
import os
import pathlib
import random
import sqlite3
import struct
import time
from collections.abc import Callable

from processes import at_once
from stage import Stage
from work.files import create, read

_SECONDS = 3
_LINE_BYTES = 100
_RANGE_BYTES = 64 << 10
_WARM_UP_RANGES = 1600
_SESSIONS = 8
_MAIL_BYTES = 4000
_JOBS_AHEAD = 16
_SQLITE_ROWS = 2000
# Peers cache attributes for a second. What a mount does not show after this long counts as lost.
_SETTLE_SECONDS = 10

# A worker gets its mount's number and folder, and returns how many operations it did.
Worker = Callable[[int, pathlib.Path], int]
# A check gets a folder and the counts of all workers, and returns what is wrong.
Check = Callable[[pathlib.Path, list[int]], str]


def _eventually(problem: Callable[[], str]) -> str:
    end = time.monotonic() + _SETTLE_SECONDS
    while (found := problem()) and time.monotonic() < end:
        time.sleep(0.2)
    return found


def _measure(stage: Stage, row: str, mounts: int, work: Worker, check: Check) -> None:
    folders = stage.folders(mounts)
    with stage.timed(row if mounts == 2 else f"{row}-by-{mounts}") as timing:
        counts = at_once(mounts, lambda mount: work(mount, folders[mount]))
        timing.count = sum(counts)
        timing.shares = counts
        timing.check = lambda: _eventually(lambda: check(folders[-1], counts))


def _for_a_while(stage: Stage, operation: Callable[[int], object]) -> int:
    return int(stage.repeat(operation, itertools.count(), _SECONDS))


def _record(mount: int, number: int, size: int) -> bytes:
    return (b"%d %d " % (mount, number)).ljust(size - 1, b".") + b"\n"


def _missing(count: int, total: int, what: str) -> str:
    return f"{count} of {total} {what} are missing or wrong" if count else ""


def append(stage: Stage, mounts: int) -> None:
    create(stage.folder / "log")

    def work(mount: int, folder: pathlib.Path) -> int:
        with open(folder / "log", "ab", buffering=0) as log:
            return _for_a_while(stage, lambda number: log.write(_record(mount, number, _LINE_BYTES)))

    def check(folder: pathlib.Path, counts: list[int]) -> str:
        lines = read(folder / "log").splitlines(keepends=True)
        written = {_record(mount, number, _LINE_BYTES) for mount, count in enumerate(counts) for number in range(count)}
        return _missing(len(written - set(lines)) or abs(len(lines) - len(written)), len(written), "lines")

    _measure(stage, "shared-append", mounts, work, check)


def _warm_up(stage: Stage, mounts: int) -> None:
    """Each mount first fills its write buffers once. Otherwise rows with more mounts would time more first page faults."""
    contents = bytes(_RANGE_BYTES)
    for folder in stage.folders(mounts):
        with open(folder / "warm", "xb", buffering=0) as file:
            for number in range(min(stage.scaled(_WARM_UP_RANGES), _WARM_UP_RANGES)):
                os.pwrite(file.fileno(), contents, 2 * number * _RANGE_BYTES)
        (folder / "warm").unlink()


def ranges(stage: Stage, mounts: int) -> None:
    _warm_up(stage, mounts)
    create(stage.folder / "file")

    def work(mount: int, folder: pathlib.Path) -> int:
        with open(folder / "file", "r+b", buffering=0) as file:
            return _for_a_while(stage, lambda number: os.pwrite(file.fileno(), _record(mount, number, _RANGE_BYTES),
                                                                (number * mounts + mount) * _RANGE_BYTES))

    def check(folder: pathlib.Path, counts: list[int]) -> str:
        with open(folder / "file", "rb", buffering=0) as file:
            wrong = sum(os.pread(file.fileno(), _RANGE_BYTES, (number * mounts + mount) * _RANGE_BYTES)
                        != _record(mount, number, _RANGE_BYTES)
                        for number in range(max(counts)) for mount in range(mounts) if number < counts[mount])
        return _missing(wrong, sum(counts), "ranges")

    _measure(stage, "shared-ranges", mounts, work, check)


def sessions(stage: Stage, mounts: int) -> None:
    """This is what PHP does with a session file."""
    for number in range(_SESSIONS):
        create(stage.folder / str(number), b"%200d" % 0)

    def work(mount: int, folder: pathlib.Path) -> int:
        chance = random.Random(mount)

        def count_up(_: int) -> None:
            with open(folder / str(chance.randrange(_SESSIONS)), "r+b", buffering=0) as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                os.pwrite(file.fileno(), b"%200d" % (int(file.read(200)) + 1), 0)

        return _for_a_while(stage, count_up)

    def check(folder: pathlib.Path, counts: list[int]) -> str:
        counted = sum(int(read(folder / str(number))) for number in range(_SESSIONS))
        return _missing(abs(sum(counts) - counted), sum(counts), "updates")

    _measure(stage, "shared-sessions", mounts, work, check)


def _check_files(size: int, folder: pathlib.Path, counts: list[int]) -> str:
    names = set(os.listdir(folder))
    wrong = sum(f"{mount}-{number}" not in names or read(folder / f"{mount}-{number}") != _record(mount, number, size)
                for mount, count in enumerate(counts) for number in range(count))
    return _missing(wrong, sum(counts), "files")


def mail(stage: Stage, mounts: int) -> None:
    for name in ("tmp", "new"):
        (stage.folder / name).mkdir()

    def work(mount: int, folder: pathlib.Path) -> int:
        def deliver(number: int) -> None:
            name = f"{mount}-{number}"
            with open(folder / "tmp" / name, "xb", buffering=0) as file:
                file.write(_record(mount, number, _MAIL_BYTES))
                os.fsync(file.fileno())
            os.rename(folder / "tmp" / name, folder / "new" / name)

        return _for_a_while(stage, deliver)

    _measure(stage, "shared-mail", mounts, work, lambda folder, counts: _check_files(_MAIL_BYTES, folder / "new", counts))


def small_files(stage: Stage, mounts: int) -> None:
    def work(mount: int, folder: pathlib.Path) -> int:
        return _for_a_while(stage, lambda number: create(folder / f"{mount}-{number}", _record(mount, number, 1000)))

    _measure(stage, "shared-files", mounts, work, functools.partial(_check_files, 1000))


def jobs(stage: Stage, mounts: int) -> None:
    """Mounts work in pairs. A pipe announces each job and bounds the backlog, so that nobody polls."""
    announced, finished = ([os.pipe() for _ in range(mounts // 2)] for _ in range(2))
    for _, writer in finished:
        os.write(writer, b"." * _JOBS_AHEAD)

    def produce(pair: int, folder: pathlib.Path) -> int:
        def put(number: int) -> None:
            os.read(finished[pair][0], 1)
            create(folder / f"{pair}-{number}", _record(pair, number, 1000))
            os.write(announced[pair][1], b".")

        try:
            return _for_a_while(stage, put)
        finally:
            os.write(announced[pair][1], b"!")

    def consume(pair: int, folder: pathlib.Path) -> int:
        number = 0
        while os.read(announced[pair][0], 1) == b".":
            job = folder / f"{pair}-{number}"
            with contextlib.suppress(FileNotFoundError):
                if read(job) == _record(pair, number, 1000):
                    job.unlink()
            os.write(finished[pair][1], b".")
            number += 1
        return 0

    folders = stage.folders(mounts)
    with stage.timed("shared-jobs" if mounts == 2 else f"shared-jobs-by-{mounts}") as timing:
        counts = at_once(mounts, lambda mount: (consume if mount % 2 else produce)(mount // 2, folders[mount]))[::2]
        timing.count, timing.shares = sum(counts), counts
        timing.check = lambda: _eventually(lambda: _missing(len(os.listdir(folders[-1])), sum(counts), "jobs"))
    for end in itertools.chain(*announced, *finished):
        os.close(end)


def sqlite_readers(stage: Stage, mounts: int) -> None:
    with contextlib.closing(sqlite3.connect(stage.memory / "readers.db")) as database, database:
        database.execute("CREATE TABLE lines(number INTEGER PRIMARY KEY, text BLOB)")
        database.executemany("INSERT INTO lines VALUES(?, ?)", ((i, _record(0, i, _LINE_BYTES)) for i in range(_SQLITE_ROWS)))
    create(stage.folder / "readers.db", read(stage.memory / "readers.db"))
    (stage.memory / "readers.db").unlink()

    def work(mount: int, folder: pathlib.Path) -> int:
        chance = random.Random(mount)
        with contextlib.closing(sqlite3.connect(folder / "readers.db", isolation_level=None)) as reader:
            def select(_: int) -> None:
                number = chance.randrange(_SQLITE_ROWS)
                rows = reader.execute("SELECT text FROM lines WHERE number = ?", (number,)).fetchall()
                if rows != [(_record(0, number, _LINE_BYTES),)]:
                    raise RuntimeError(f"SQLite returned a wrong row {number}")

            return _for_a_while(stage, select)

    _measure(stage, "shared-sqlite", mounts, work, lambda folder, counts: "")


def _follow(stage: Stage, row: str, pause: float) -> None:
    """One mount appends lines with their time to a log of 2.4 MB, and another polls its end."""
    folders = stage.folders(2)
    start, stamp = 2_400_000, struct.Struct(f"d{_LINE_BYTES - 8}x")
    with open(folders[0] / row, "xb", buffering=0) as log:
        for _ in range(start // 8000):
            log.write(b"." * 8000)

    def write() -> tuple[int, float]:
        with open(folders[0] / row, "ab", buffering=0) as log:
            def line(_: int) -> None:
                log.write(stamp.pack(time.monotonic()))
                if pause:
                    time.sleep(pause)

            count = _for_a_while(stage, line)
            log.write(stamp.pack(-1))
        return count, 0

    def read_along() -> tuple[int, float]:
        count, delay, rest, last = 0, 0.0, b"", time.monotonic()
        with open(folders[1] / row, "rb", buffering=0) as log:
            log.seek(start)
            while time.monotonic() < last + _SETTLE_SECONDS:
                rest += log.read(1 << 20)
                now, whole = time.monotonic(), len(rest) - len(rest) % stamp.size
                for written, in stamp.iter_unpack(rest[:whole]):
                    if written < 0:
                        return count, delay
                    if 0 < written <= now:
                        count, delay, last = count + 1, delay + now - written, now
                rest = rest[whole:]
                time.sleep(0.001)
        return count, delay

    with stage.timed(row) as timing:
        (written, _), (seen, delay) = at_once(2, lambda mount: read_along() if mount else write())
        timing.count = max(seen, 1)
        timing.seconds = delay if pause else None
        timing.check = lambda: _missing(written - seen, written, "lines")


def follow(stage: Stage) -> None:
    _follow(stage, "follow-delay", 0.02)
    _follow(stage, "follow-busy", 0)


SHARING = {f"{work.__name__}_by_{mounts}": functools.partial(work, mounts=mounts)
           for work in (append, ranges, sessions, mail, jobs, small_files, sqlite_readers) for mounts in (2, 8)}
