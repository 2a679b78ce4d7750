"""One process of a workload, as the workload sees it: its host, its pace, and the record of its turns."""
import contextlib
import enum
import multiprocessing
import random
import time
import zlib

import history
from calls import Calls

WORKERS_MAX = 256
# The kernel caches dentries and attributes for 4 ms, counted from when the caller runs again (packaging/manual/guarantees.md).
# After this pause it has forgotten what the same process looked up before.
KERNEL_CACHE_SECONDS = 0.02


class HostState(enum.IntEnum):
    WELL = 0
    WARNED = 1
    OUT = 2


class Board:
    """Memory that the harness shares with all workers. Each field has one writer. It steers the load, and decides no result."""

    def __init__(self, hosts):
        self.stopping = multiprocessing.RawValue("b")
        self.states = multiprocessing.RawArray("b", hosts)
        self.turns = multiprocessing.RawArray("q", WORKERS_MAX)


class Worker:
    """`tops` has the workload's directory as each host sees it."""

    def __init__(self, workload, number, host, tops, board, seed, log):
        self.workload, self.number, self.host, self.tops, self.board, self.log = workload, number, host, tops, board, log
        self.top = tops[host]
        self.dice = random.Random(f"{seed} {workload} {number}")
        self.last_begin = {}

    def ticks(self, period, group=""):
        """Yields until the run ends. The workers of one workload and group wake together, so they race although mostly idle."""
        phase = zlib.crc32(f"{self.workload} {group}".encode()) / 2**32 * period
        while not self.board.stopping.value:
            time.sleep(KERNEL_CACHE_SECONDS)
            time.sleep(period - (time.monotonic() - phase) % period)
            yield round((time.monotonic() - phase) / period)

    @contextlib.contextmanager
    def turn(self, role):
        now = time.monotonic()
        turn = history.Turn(role, self.host, self.board.turns[self.number], self.last_begin.get(role, now), now)
        self.last_begin[role] = now
        with Calls(turn) as calls:
            yield calls
        turn.end = time.monotonic()
        history.append(self.log, turn)
        self.board.turns[self.number] += 1

    def await_outage(self):
        """Pauses if an outage of this host is about to begin. Chance alone would seldom hit a lock holder or dirty data."""
        while self.board.states[self.host] == HostState.WARNED:
            time.sleep(0.02)

    def other_host(self):
        """Prefers one that answers."""
        others = [host for host in range(len(self.tops)) if host != self.host]
        return self.dice.choice([host for host in others if self.board.states[host] != HostState.OUT] or others)
