"""Programs on two mounts share a database, a queue and directories. Usage: across_mounts.py MOUNT MOUNT"""

import contextlib
import ctypes
import errno
import multiprocessing
import os
import pathlib
import random
import shutil
import sqlite3
import struct
import sys
import time

from errors import error_of
from nfs_server import NFS_SERVER, call_as
from waiting import wait_until

ONE, OTHER = sys.argv[1:]


def connection(mount, pipe):
    database = sqlite3.connect(f"{mount}/wal.db", isolation_level=None, timeout=1)
    while statement := pipe.recv():
        try:
            database.execute(statement).fetchall()
            pipe.send(True)
        except sqlite3.Error:
            pipe.send(False)
    database.close()


class Client:
    def __init__(self, mount):
        self.pipe, there = multiprocessing.Pipe()
        self.process = multiprocessing.Process(target=connection, args=(mount, there))
        self.process.start()

    def run(self, statement):
        self.pipe.send(statement)
        return self.pipe.recv()

    def close(self):
        self.pipe.send("")
        self.process.join()


def commits_in_wal_mode_stay():
    clients = Client(ONE), Client(OTHER)
    assert clients[0].run("pragma journal_mode=wal") and clients[0].run("create table rows(n)")
    committed = [n for n in range(6) if clients[n % 2].run(f"insert into rows values({n})")]
    for client in clients:
        client.close()
    assert len(committed) >= 3, committed
    found = [n for n, in sqlite3.connect(f"{OTHER}/wal.db").execute("select n from rows order by n")]
    assert found == committed, f"committed {committed}, found {found}"


def claim(mount, jobs, barrier, results):
    claimed, took = [], 0.002
    for job in range(jobs):
        barrier.wait()
        time.sleep(random.uniform(0, took))
        begun = time.monotonic()
        try:
            os.rename(f"{mount}/new/{job}", f"{mount}/cur/{job}")
            claimed.append(job)
            took = min(time.monotonic() - begun, 0.05)
        except FileNotFoundError:
            pass
    results.put(claimed)


def each_job_is_claimed_once(jobs=200):
    os.mkdir(f"{ONE}/new")
    os.mkdir(f"{ONE}/cur")
    # The later jobs are links of one file, like a mail with many recipients.
    for job in range(jobs):
        if job <= jobs // 2:
            os.mknod(f"{ONE}/new/{job}")
        else:
            os.link(f"{ONE}/new/{jobs // 2}", f"{ONE}/new/{job}")
    barrier, results = multiprocessing.Barrier(2, timeout=300), multiprocessing.Queue()
    for mount in ONE, OTHER:
        multiprocessing.Process(target=claim, args=(mount, jobs, barrier, results)).start()
    claimed = sorted(results.get(timeout=600) + results.get(timeout=600))
    assert claimed == list(range(jobs)), f"{len(claimed)} claims for {jobs} jobs"


def flip(mount):
    balance = 0
    for _ in range(150):
        for source, target, step in ("x", "y", 1), ("y", "x", -1):
            error = error_of(os.rename, f"{mount}/flip/{source}", f"{mount}/flip/{target}")
            assert error in (0, errno.ENOENT), error
            balance += step if error == 0 else 0
    return balance


def renames_of_a_hard_link_balance():
    os.mkdir(f"{ONE}/flip")
    os.mknod(f"{ONE}/flip/x")
    os.link(f"{ONE}/flip/x", f"{ONE}/flip/kept")
    balance = sum(results_of(flip, (ONE,), (OTHER,)))
    assert balance == os.path.exists(f"{ONE}/flip/y"), f"{balance} more renames have succeeded one way than back"


def keep_renaming(stop):
    os.mknod(f"{ONE}/new/mail")
    while not stop.is_set():
        os.rename(f"{ONE}/new/mail", f"{ONE}/cur/mail")
        os.rename(f"{ONE}/cur/mail", f"{ONE}/new/mail")


def moved_directories_are_found():
    os.mkdir(f"{OTHER}/running")
    os.mkdir(f"{OTHER}/done")
    stop = multiprocessing.Event()
    busy = multiprocessing.Process(target=keep_renaming, args=(stop,), daemon=True)
    busy.start()
    for job in range(20):
        os.makedirs(f"{OTHER}/running/{job}/log")
        assert os.listdir(f"{ONE}/running/{job}") == ["log"]
        os.rename(f"{OTHER}/running/{job}", f"{OTHER}/done/{job}")
        assert os.listdir(f"{ONE}/done/{job}") == ["log"]
    stop.set()
    busy.join()
    assert busy.exitcode == 0


def handles_of_removed_inodes_are_stale():
    if os.geteuid() != 0:
        return
    libc, top = ctypes.CDLL(None, use_errno=True), os.open(ONE, os.O_RDONLY)
    os.mkdir(f"{OTHER}/exported")
    pathlib.Path(f"{OTHER}/exported/file").touch()
    handle = ctypes.create_string_buffer(struct.pack("I", 128), 136)
    assert libc.name_to_handle_at(top, b"exported/file", handle, ctypes.byref(ctypes.c_int()), 0) == 0
    shutil.rmtree(f"{OTHER}/exported")
    assert libc.open_by_handle_at(top, handle, os.O_WRONLY) < 0 and ctypes.get_errno() == errno.ESTALE
    os.close(top)


def an_nfs_server_finds_a_removed_directory_stale():
    os.mkdir(f"{OTHER}/recreated")
    directory = os.open(f"{ONE}/recreated", os.O_PATH)
    os.rmdir(f"{OTHER}/recreated")
    # The kernel keeps the attributes of a lookup for a moment.
    wait_until("the directory has no name", lambda: os.fstat(directory).st_nlink == 0)
    for program, wanted in ((NFS_SERVER, errno.ESTALE), ("python3", errno.ENOENT)):
        for call in (os.stat, os.unlink, os.mkdir):
            assert call_as(program, error_of, lambda: call("name", dir_fd=directory)) == wanted, (program, call)
    os.close(directory)


def overwrite(path, stop):
    file = os.open(path, os.O_WRONLY)
    while not stop.is_set():
        os.pwrite(file, b"x", 0)


def watch(path, stop):
    while not stop.wait(0.001):
        os.stat(path)


@contextlib.contextmanager
def in_background(work, path):
    stop = multiprocessing.Event()
    process = multiprocessing.Process(target=work, args=(path, stop))
    process.start()
    try:
        yield
    finally:
        stop.set()
        process.join()
    assert process.exitcode == 0


@contextlib.contextmanager
def as_user(uid):
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


def a_file_that_is_written_follows_another_mounts_chmod():
    if os.geteuid() != 0:
        return
    pathlib.Path(f"{ONE}/busy").touch()
    with in_background(overwrite, f"{ONE}/busy"), in_background(overwrite, f"{ONE}/busy"):
        for turn in range(40):
            os.chmod(f"{OTHER}/busy", 0o644)
            os.stat(f"{ONE}/busy")
            os.chmod(f"{OTHER}/busy", 0o600)
            with as_user(1234):
                assert error_of(lambda: os.close(os.open(f"{ONE}/busy", os.O_RDONLY))) == errno.EACCES, turn


def the_end_of_a_file_that_is_written_follows_a_truncation():
    pathlib.Path(f"{ONE}/shrinking").touch()
    for flags in (os.O_RDONLY, os.O_RDWR):
        file = os.open(f"{ONE}/shrinking", flags)
        with in_background(overwrite, f"{OTHER}/shrinking"), in_background(watch, f"{ONE}/shrinking"):
            for turn in range(12):
                for size in (100_000, 10):
                    os.truncate(f"{OTHER}/shrinking", size)
                    assert os.lseek(file, 0, os.SEEK_END) == size, (flags, turn, size)
        os.close(file)


def replace_again_and_again(path, stop):
    with as_user(1234):
        while not stop.is_set():
            pathlib.Path(path + ".new").touch()
            assert error_of(os.rename, path + ".new", path) in (0, errno.EPERM)
            assert error_of(os.unlink, path) in (0, errno.EPERM, errno.ENOENT)


def a_sticky_directory_protects_a_file_that_another_mount_has_just_made():
    if os.geteuid() != 0:
        return
    os.mkdir(f"{ONE}/sticky")
    os.chmod(f"{ONE}/sticky", 0o1777)
    path = f"{OTHER}/sticky/name"
    with in_background(replace_again_and_again, f"{ONE}/sticky/name"):
        for turn in range(60):
            pathlib.Path(path + ".roots").touch()
            os.rename(path + ".roots", path)
            time.sleep(0.003)
            assert os.stat(path).st_uid == 0, turn
            os.unlink(path)


def results_of(work, *arguments_of_each):
    """Runs the work at the same time in a process for each tuple of arguments."""
    with multiprocessing.Pool(len(arguments_of_each)) as pool:
        return pool.starmap(work, arguments_of_each, chunksize=1)


def create_and_remove(path, uid, flags, mode):
    os.umask(0)
    errors = set()
    with as_user(uid):
        for _ in range(60):
            errors.add(error_of(lambda: os.close(os.open(path, os.O_CREAT | os.O_RDWR | flags, mode))))
            error_of(os.unlink, path)
    return errors


def users_that_race_to_create_a_file_get_no_estale():
    if os.geteuid() != 0:
        return
    is_protected = pathlib.Path("/proc/sys/fs/protected_regular").read_text() != "0\n"
    for name, directory_mode, flags, mode, may_refuse in (("shared", 0o1777, 0, 0o666, is_protected),
                                                          ("emptied", 0o1777, os.O_TRUNC, 0o4666, is_protected),
                                                          ("private", 0o777, 0, 0o644, True)):
        os.mkdir(f"{ONE}/{name}")
        os.chmod(f"{ONE}/{name}", directory_mode)
        users = ((f"{mount}/{name}/lock", uid, flags, mode) for uid, mount in enumerate(2 * [ONE, OTHER], 1001))
        errors = set.union(*results_of(create_and_remove, *users))
        assert errors <= {0, errno.EACCES if may_refuse else 0}, (name, errors)


def exchange(source, target, times):
    at_cwd, rename_exchange = -100, 2
    libc = ctypes.CDLL(None, use_errno=True)
    for turn in range(times):
        assert libc.renameat2(at_cwd, source.encode(), at_cwd, target.encode(), rename_exchange) == 0, (turn, ctypes.get_errno())


def make_with_link(path):
    os.mknod(path)
    os.link(path, f"{path}.link")


def exchanges_of_two_mounts_all_happen():
    for make, *names in ((os.mknod, "blue", "green"), (os.mkdir, "live", "next"), (os.mknod, "live/one", "next/other"),
                         (make_with_link, "left", "right")):
        for name in names:
            make(f"{ONE}/{name}")
        before = [os.stat(f"{ONE}/{name}").st_ino for name in names]
        results_of(exchange, *((*(f"{mount}/{name}" for name in names), 50) for mount in (ONE, OTHER)))
        assert [os.stat(f"{ONE}/{name}").st_ino for name in names] == before, names
    exchange(f"{ONE}/left", f"{ONE}/left.link", 1)


for check in (commits_in_wal_mode_stay, each_job_is_claimed_once, renames_of_a_hard_link_balance, moved_directories_are_found,
              handles_of_removed_inodes_are_stale, an_nfs_server_finds_a_removed_directory_stale,
              a_file_that_is_written_follows_another_mounts_chmod, the_end_of_a_file_that_is_written_follows_a_truncation,
              a_sticky_directory_protects_a_file_that_another_mount_has_just_made,
              users_that_race_to_create_a_file_get_no_estale, exchanges_of_two_mounts_all_happen):
    check()
    print(check.__name__.replace("_", " "), flush=True)
