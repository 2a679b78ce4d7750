"""Who uses the processors while something is timed: the target, or programs that have nothing to do with the benchmark."""

import os

_TICKS = os.sysconf("SC_CLK_TCK")


def _processes(proc):
    """The parent and the CPU ticks so far of each process that a mounted /proc shows, by its number."""
    found = {}
    for number in map(int, filter(str.isdigit, os.listdir(proc))):
        try:
            with open(f"{proc}/{number}/stat", encoding="utf-8", errors="replace") as stat:
                fields = stat.read().rpartition(")")[2].split()
        except (FileNotFoundError, ProcessLookupError):
            continue  # It has ended meanwhile.
        found[number] = int(fields[1]), int(fields[11]) + int(fields[12])
    return found


def _grown(before, after):
    """Ticks used between the two by processes that still run. Those that have ended meanwhile are not in `after`."""
    return sum(ticks - before.get(number, 0) for number, ticks in after.items())


class Usage:
    """The CPU time that was used until now. `machine`: the /proc of the whole machine; /proc itself shows this world only."""

    def __init__(self, machine):
        own = os.times()
        world = _processes("/proc")
        # The benchmark's own time includes the programs that it has run, and process 1, which delays the packets.
        self._own = sum(own[:4]) * _TICKS + world[1][1]
        self._servers = {number: ticks for number, (_, ticks) in world.items() if number not in (1, os.getpid())}
        # The kernel's own threads write to the disk and serve the network for all programs. Their time is left out,
        # because it cannot be told for which program they work.
        self._kernel = {number: ticks for number, (parent, ticks) in _processes(machine).items() if parent == 2}
        with open("/proc/stat", encoding="ascii") as stat:
            self._all = sum(map(int, stat.readline().split()[1:4]))  # user, nice, system

    def since(self, before):
        """Seconds that the target's servers and mounts have used since then, and those of programs outside the benchmark."""
        servers = _grown(before._servers, self._servers)
        others = self._all - before._all - servers - _grown(before._kernel, self._kernel) - (self._own - before._own)
        return servers / _TICKS, max(0, others) / _TICKS
