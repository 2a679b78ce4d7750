"""Reads the counters of running ChordFS programs, which log their totals at SIGUSR1."""

import collections
import contextlib
import os
import pathlib
import re
import signal
import time

_MOUNT_TOTALS = {"requests": "requests to arcs", "block_reads": "blocks asked for"}
# Each log entry is written by so many nodes.
_REPLICAS = 3
_ANSWER_SECONDS = 60


def _answers(process: int) -> bool:
    """Mounts and nodes block SIGUSR1 and read it from a signalfd. A mount's supervisor, with the same command line, does not."""
    status = pathlib.Path(f"/proc/{process}/status").read_text(encoding="utf-8")
    return bool(int(status.partition("SigBlk:")[2].split()[0], 16) >> (signal.SIGUSR1 - 1) & 1)


def _mount_processes(logs: list[pathlib.Path]) -> dict[int, pathlib.Path]:
    """A mount detaches itself, so it is found by the log on its command line. /proc shows the benchmark's processes only."""
    found: dict[int, pathlib.Path] = {}
    for process in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            words = pathlib.Path(f"/proc/{process}/cmdline").read_bytes().split(b"\0")
            found |= {process: log for log in logs if bytes(log) in words}
    return found


def _totals(process: int, log: pathlib.Path) -> dict[str, int]:
    with open(log, "rb") as file:
        file.seek(0, os.SEEK_END)
        os.kill(process, signal.SIGUSR1)
        text, end = b"", time.monotonic() + _ANSWER_SECONDS
        while not (line := re.search(rb"since the start: (.*)\n", text)):
            if time.monotonic() > end:
                raise RuntimeError(f"{log.name} has no totals {_ANSWER_SECONDS} s after SIGUSR1")
            time.sleep(0.002)
            text += file.read()
    return {name: int(count) for count, name in re.findall(r"(\d+) ([^,]+)", line[1].decode())}


def _event_loop_us(process: int) -> float:
    """The event loop runs on the main thread, whose time this file has in nanoseconds."""
    return int(pathlib.Path(f"/proc/{process}/schedstat").read_text(encoding="ascii").split()[0]) / 1000


def read(mount_logs: list[pathlib.Path], node_logs: dict[int, pathlib.Path]) -> dict[str, float]:
    """Returns the sums over these mounts and nodes, by the names of report.COUNTERS."""
    sums: dict[str, float] = collections.defaultdict(float)
    for process, log in _mount_processes(mount_logs).items():
        if _answers(process):
            sums["mount_loop_us"] += _event_loop_us(process)
            totals = _totals(process, log)
            for counter, name in _MOUNT_TOTALS.items():
                sums[counter] += totals.get(name, 0)
    for process, log in node_logs.items():
        if _answers(process):
            sums["node_loop_us"] += _event_loop_us(process)
            sums["log_entries"] += _totals(process, log).get("log entries", 0) / _REPLICAS
    return sums
