"""All hosts take turns with a lock file that its holder removes: open(O_CREAT), flock, unlink, close. No call may fail."""
import os
import time

from worker import KERNEL_CACHE_SECONDS

from . import locks
from .workload import Workload, share_directory

ATTEMPTS_PER_TURN = 2


class LockFile(Workload):
    name = "lock_file"
    roles = ("take",)

    def populate(self, worker, calls):
        share_directory(worker, calls)

    def work(self, worker):
        path = f"{worker.top}/job.lock"
        for _ in worker.ticks(2):
            with worker.turn("take") as calls:
                for _ in range(ATTEMPTS_PER_TURN):
                    # The opens are spread out so that some meet the holder's unlink.
                    time.sleep(worker.dice.uniform(0, 2 * KERNEL_CACHE_SECONDS))
                    descriptor = calls.open(path, os.O_WRONLY | os.O_CREAT)
                    calls.turn.facts.setdefault("inodes", []).append(calls(os.fstat, descriptor).st_ino)
                    calls(locks.lock, "flock", descriptor)
                    if self.is_linked(descriptor, calls):
                        calls(os.unlink, path)
                    calls.close(descriptor)

    def is_linked(self, descriptor, calls):
        if not calls(os.fstat, descriptor).st_nlink:
            return False
        time.sleep(KERNEL_CACHE_SECONDS)
        return calls(os.fstat, descriptor).st_nlink > 0

    def losses(self, outage, turns):
        # The next holder may have removed the name.
        unnamed = [f"inode {number:x}" for turn in turns for number in turn.facts.get("inodes", ())]
        return [f"/{self.name}/job.lock", *unnamed] if outage.fences() else []

    def excuses(self, kind, turn, outages):
        if kind == "unlink gives ENOENT":
            return bool(outages.fenced(turn))  # A fenced holder still removes the name, which may be another holder's by then.
        return kind in ("lock gives EIO", "fstat gives EIO", "close gives EIO") and turn.host in outages.fenced(turn)
