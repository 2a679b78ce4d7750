"""Programs on two mounts share a database, a queue and directories. Usage: across_mounts.py MOUNT MOUNT"""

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


def each_job_is_claimed_once(jobs=120):
    os.mkdir(f"{ONE}/new")
    os.mkdir(f"{ONE}/cur")
    for job in range(jobs):
        os.mknod(f"{ONE}/new/{job}")
    barrier, results = multiprocessing.Barrier(2, timeout=300), multiprocessing.Queue()
    for mount in ONE, OTHER:
        multiprocessing.Process(target=claim, args=(mount, jobs, barrier, results)).start()
    claimed = sorted(results.get(timeout=600) + results.get(timeout=600))
    assert claimed == list(range(jobs)), f"{len(claimed)} claims for {jobs} jobs"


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


for check in (commits_in_wal_mode_stay, each_job_is_claimed_once, moved_directories_are_found,
              handles_of_removed_inodes_are_stale):
    check()
    print(check.__name__.replace("_", " "), flush=True)
