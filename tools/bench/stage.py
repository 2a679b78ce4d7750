"""What a function of the folder work/ measures with: the mounts of one target, a clock, and cold caches."""

import contextlib
import os
import shutil
import time

from processes import run
from usage import Usage

_MOUNTS_MAX = 8


class Timing:
    """What the function that measures tells of a timed section."""
    count = 0  # How many operations, files or megabytes it was.
    seconds = None  # How long they took, if the section did other things as well.
    shares = ()  # How many of the operations each mount did.
    check = None  # This is called after the clock has stopped, and returns what is wrong with the files.


class Stage:
    """`folder` is on the mount, and empty when a measuring function begins; `memory` is a folder in memory, for its input."""

    def __init__(self, target, private, machine, scale, say):
        self._target, self._machine, self._scale, self._say = target, machine, scale, say
        self._points = [private / f"mount{i}" for i in range(_MOUNTS_MAX)]
        self.memory = private / "memory"
        self.folder = None
        self._mounted = []
        for folder in (*self._points, self.memory):
            folder.mkdir()
        run("mount", "-t", "tmpfs", "memory", self.memory)
        self._mount(self._points[0])

    def _mount(self, point):
        self._target.mount(point)
        run("mountpoint", point)  # Else the disk below would be measured.
        self._mounted.append(point)

    @contextlib.contextmanager
    def fresh_folder(self, name):
        self.folder = self._points[0] / name
        self.folder.mkdir()
        yield
        shutil.rmtree(self.folder)

    def scaled(self, amount):
        """So much at --scale 1; never nothing."""
        return max(1, round(amount * self._scale))

    def repeat(self, operation, items, seconds):
        """operation(item) for each item; ends early after so many seconds at --scale 1. Returns how many were done."""
        end = time.monotonic() + seconds * self._scale
        done = 0
        for item in items:
            operation(item)
            done += 1
            if time.monotonic() > end:
                break
        return done

    def folders(self, mounts):
        """`folder` as each of so many mounts shows it."""
        for point in self._points[len(self._mounted):mounts]:
            self._mount(point)
        return [point / self.folder.name for point in self._points[:mounts]]

    def cold(self):
        """Empties all caches that can be emptied: by a fresh mount, the target's own way, and the kernel's."""
        while self._mounted:
            # umount fails until the kernel has closed the files of programs that have just ended, so it is tried again.
            run("bash", "-c", 'for _ in {1..50}; do umount "$0" && exit; sleep 0.1; done; exit 1', self._mounted.pop())
        self._mount(self._points[0])
        self._target.forget()
        os.sync()
        with open("/proc/sys/vm/drop_caches", "w", encoding="ascii") as caches:
            caches.write("3")

    @contextlib.contextmanager
    def timed(self, row):
        """What is done in this context, and how long it takes, is the row's figure."""
        timing = Timing()
        before, start = Usage(self._machine), time.monotonic()
        yield timing
        passed = time.monotonic() - start
        servers, others = Usage(self._machine).since(before)
        # More than a tenth of a core, and 0.05 s on top, because the kernel counts CPU time coarsely.
        disturbed = others > passed / 10 + 0.05
        self._say(row=row, count=timing.count, seconds=timing.seconds or passed, cpu=servers, disturbed=disturbed,
                  least_share=min(timing.shares) / max(*timing.shares, 1) if timing.shares else None,
                  wrong=timing.check() if timing.check else "")
