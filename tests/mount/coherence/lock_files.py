"""This is a part of lock_files.sh: lock_files.py STEADY-MOUNT FAILING-MOUNT SERVER-PID LINK TURNS"""
import contextlib
import ctypes
import os
import random
import signal
import stat
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

AT_FDCWD, RENAME_NOREPLACE = -100, 1
libc = ctypes.CDLL(None, use_errno=True)


def by_excl(path, mark):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, mark))


def by_mkdir(path, mark):
    os.mkdir(path, mark)


def own_file(path, mark):
    name = f"{os.path.dirname(path)}/own{mark}"
    os.close(os.open(name, os.O_CREAT | os.O_WRONLY, mark))
    return name


def by_link(path, mark):
    os.link(own_file(path, mark), path)


def by_symlink(path, mark):
    os.symlink(str(mark), path)


def by_rename(path, mark):
    if libc.renameat2(AT_FDCWD, own_file(path, mark).encode(), AT_FDCWD, path.encode(), RENAME_NOREPLACE) != 0:
        raise OSError(ctypes.get_errno(), "renameat2")


def release(path, mark):
    """A call that has failed may have happened, so each host marks its lock, and removes only its own."""
    while True:
        try:
            status = os.lstat(path)
            if (int(os.readlink(path)) if stat.S_ISLNK(status.st_mode) else stat.S_IMODE(status.st_mode)) == mark:
                (os.rmdir if stat.S_ISDIR(status.st_mode) else os.unlink)(path)
            return
        except FileNotFoundError:
            return
        except OSError:
            time.sleep(0.1)


class Lock:
    def __init__(self, take, kind):
        self.take, self.kind = take, kind
        self.folder = f"{take.__name__}-{kind}"
        self.name = f"{self.folder}/{'the.lock' if kind == 'named' else 'turn'}"
        self.holder = threading.Lock()

    def turns(self, mount, mark, count):
        path = f"{mount}/{self.name}"
        while count > 0:
            with contextlib.suppress(OSError):
                self.take(path, mark)
                assert self.holder.acquire(blocking=False), f"{self.name} has two holders"
                time.sleep(0.002)
                self.holder.release()
                count -= 1
            release(path, mark)
            time.sleep(random.uniform(0, 0.004))


def fail_once(server, link, seconds):
    """The ring revokes the delegations of a mount that is silent for 2 s."""
    freezes, cuts = random.choice(((True, False), (False, True), (True, True)))
    if cuts:
        subprocess.run(["ip", "link", "set", link, "down"], check=True)
    if freezes:
        time.sleep(random.uniform(0, 0.02))
        os.kill(server, signal.SIGSTOP)
    time.sleep(seconds)
    os.kill(server, signal.SIGCONT)
    subprocess.run(["ip", "link", "set", link, "up"], check=True)


def main(steady, failing, server, link, turns):
    os.umask(0)
    locks = [Lock(take, kind) for take in (by_excl, by_mkdir, by_link, by_symlink, by_rename)
             for kind in ("named", "shared", "dirsync")]
    for lock in locks:
        os.mkdir(f"{failing}/{lock.folder}")
        if lock.kind == "dirsync":
            subprocess.run(["chattr", "+D", f"{failing}/{lock.folder}"], check=True)
        if lock.kind == "shared":
            lock.turns(failing, 0o700, 1)
            lock.turns(steady, 0o755, 1)
    with ThreadPoolExecutor(2 * len(locks)) as pool:
        # The failing host works alone at first, so that it gets whatever delegation it can.
        running = [pool.submit(lock.turns, failing, 0o700, int(turns)) for lock in locks]
        time.sleep(0.2)
        subprocess.run(["ip", "link", "set", link, "down"], check=True)
        running += [pool.submit(lock.turns, steady, 0o755, int(turns)) for lock in locks]
        faults = 0
        while not all(one.done() for one in running):
            fail_once(int(server), link, 3 if faults % 4 == 0 else random.uniform(0.05, 1))
            faults += 1
            time.sleep(random.uniform(1, 2))
        for one in running:
            one.result()
    print(f"{len(locks)} locks were taken {turns} times by each host, amid {faults} faults")


if __name__ == "__main__":
    main(*sys.argv[1:])
