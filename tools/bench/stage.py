"""What a function of the folder work/ measures with: the mounts of one target, a clock, and cold caches."""

import collections
import contextlib
import os
import shutil
import time

import link
from processes import run
from tally import Tally
from usage import Usage

_MOUNTS_MAX = 8
# A row is repeated until it was timed for so long at --scale 1, or so often.
_ROW_SECONDS = 2
_PASSES_MAX = 50
# The mounts are idle when the link carries no more than lease renewals and heartbeats for so long at --scale 1.
_IDLE_SECONDS = 6
_IDLE_BYTES = 500_000
_IDLE_POLLS_MAX = 20


def _drop_caches(kinds):
    os.sync()
    with open("/proc/sys/vm/drop_caches", "w", encoding="ascii") as caches:
        caches.write(kinds)


class Timing:
    """What the function that measures tells of a timed section."""
    count = 0  # How many operations, files or megabytes it was.
    seconds = None  # How long they took, if the section did other things as well.
    shares = ()  # How many of the operations each mount did.
    check = None  # This is called after the clock has stopped, and returns what is wrong with the files.


class Stage:
    """`folder` is on the mount, and empty when a measuring function begins; `memory` is a folder in memory, for its input."""

    def __init__(self, target, private, machine, scale, say, *, rows, counters):
        """`rows`: those that were asked for. `counters()` returns the present value of each of report.COUNTERS that there is."""
        self._rows, self._counters, self._tallies = rows, counters, collections.defaultdict(Tally)
        self._target, self._machine, self._scale, self._say = target, machine, scale, say
        self._points = [private / f"mount{i}" for i in range(_MOUNTS_MAX)]
        self.memory = private / "memory"
        self.folder = None
        self._mounted = []
        for folder in (*self._points, self.memory):
            folder.mkdir()
        run("mount", "-t", "tmpfs", "memory", self.memory)
        self._mount(self._points[0])
        # The first write to new servers can stall, and must not do so in whichever row comes first.
        run("dd", "if=/dev/zero", f"of={self._points[0]}/first", "bs=1M", "count=1", "conv=fsync")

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
        run("find", self.memory, "-mindepth", "1", "-delete")

    def passes(self, *rows):
        """Yields 0, 1, … until each of these rows that was asked for has been timed for long enough."""
        tallies = [self._tallies[row] for row in rows if row in self._rows]
        for number in range(_PASSES_MAX):
            yield number
            if all(tally.elapsed >= _ROW_SECONDS * self._scale or tally.sections >= _PASSES_MAX for tally in tallies):
                return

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
        _drop_caches("3")

    @staticmethod
    def drop_page_cache():
        """The mounts and the kernel's dentries and inodes stay."""
        _drop_caches("1")

    def wait_until_idle(self):
        """Gives the mounts time for their background work."""
        for _ in range(_IDLE_POLLS_MAX):
            before = link.traffic()
            time.sleep(_IDLE_SECONDS * min(self._scale, 1))
            if link.traffic() - before < _IDLE_BYTES:
                return

    def _write_back(self):
        for point in self._mounted:
            self._target.write_back(point)

    @contextlib.contextmanager
    def timed(self, row):
        """Adds what is done in this context, with its write-back, to the row's figure."""
        timing, tally = Timing(), self._tallies[row]
        self._write_back()  # What the preparation has left dirty is not this row's work.
        counters = self._counters()
        before, start = Usage(self._machine), time.monotonic()
        yield timing
        self._write_back()
        elapsed = time.monotonic() - start
        servers, others = Usage(self._machine).since(before)
        tally.add_counters(before=counters, after=self._counters())
        tally.sections += 1
        tally.count += timing.count
        tally.seconds += timing.seconds or elapsed
        tally.elapsed += elapsed
        tally.cpu += servers
        tally.other_cpu += others
        if timing.shares:
            tally.add_shares(timing.shares)
        if timing.check and not tally.wrong:
            tally.wrong = timing.check()
        self._say(row=row, **tally.message())
