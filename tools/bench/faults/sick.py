"""How fast programs are beside a sick node, and when `chordfs status` names it."""

import concurrent.futures
import itertools
import json
import os
import pathlib
import signal
import threading
import time
from collections.abc import Callable, Generator

from faults.machines import CLIENT, NODES, Machines, address
from processes import start

_MIB = 1 << 20
_DIRECTORIES, _READ_MIB, _WRITTEN_MIB = 16, 192, 32
_ADAPTING, _MEASURED, _NAMED_WITHIN = 10, 6, 60
# Each step of a load yields how much it has done.
Load = Generator[float, None, None]


def _write(top: pathlib.Path) -> Load:
    data = os.urandom(_MIB)
    while True:
        with open(top / "written", "wb", buffering=0) as file:
            for _ in range(_WRITTEN_MIB):
                file.write(data)
            os.fsync(file)
        yield _WRITTEN_MIB


def _read(top: pathlib.Path) -> Load:
    while True:
        with open(top / "read", "rb", buffering=0) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            while file.read(_MIB):
                yield 1


def _deliver(top: pathlib.Path) -> Load:
    """Writes and syncs 8 KiB, and moves the file to another directory, as a mail server does."""
    for number in itertools.cycle(range(_DIRECTORIES)):
        with open(top / f"d{number}/new", "wb", buffering=0) as file:
            file.write(bytes(8192))
            os.fsync(file)
        os.rename(top / f"d{number}/new", top / f"d{(number + 1) % _DIRECTORIES}/delivered")
        yield 1


def _speed(load: Load, began: float, seconds: float) -> float:
    done = 0.0
    while time.monotonic() < began + seconds:
        done += next(load)
    return done / (time.monotonic() - began)


def _starve(machines: Machines) -> None:
    """Lets the node run for a twentieth of the time, as a CPU quota would."""
    def throttle() -> None:
        for number, seconds in itertools.cycle(((signal.SIGSTOP, 0.095), (signal.SIGCONT, 0.005))):
            machines.nodes[3].send_signal(number)
            time.sleep(seconds)

    threading.Thread(target=throttle, daemon=True).start()


def _load_cpus(_: Machines) -> None:
    for _cpu in range(4 * (os.cpu_count() or 1)):
        start(os.devnull, "sh", "-c", "while :; do :; done")


FAULTS: dict[str, Callable[[Machines], None]] = {
    "healthy": lambda _: None,
    "dead": lambda machines: machines.nodes[3].kill(),
    "cut-from-node": lambda machines: machines.cut(1, 3),
    "cut-from-mount": lambda machines: machines.cut(CLIENT, 3),
    "wrong-mtu": lambda machines: machines.set_port_mtu(3, 1500),
    "slow-link": lambda machines: machines.limit(3, 10),
    "slow-disk": lambda machines: machines.delay_syncs(3, 0.1),
    "starved": _starve,
    "busy": _load_cpus,
}


def _watch_status(machines: Machines, began: float, found: dict[str, object]) -> None:
    while time.monotonic() < began + _NAMED_WITHIN and "named" not in found:
        time.sleep(3)
        if named := json.loads(machines.command("status", "--json") or "{}").get("partial_failures"):
            found.update(named=sorted({one["kind"] for one in named}), named_after=round(time.monotonic() - began),
                         blames_others=any(address(3) not in json.dumps(one) for one in named))


def measure(fault: str) -> dict[str, object]:
    found: dict[str, object] = {}
    with Machines(mtu=9000) as machines, concurrent.futures.ThreadPoolExecutor() as pool:
        for machine in (*NODES, CLIENT):
            machines.limit(machine, 1000)
        machines.command("mkdir", *(f"/d{number}" for number in range(_DIRECTORIES)))
        top = machines.mount("--cache-size", "64M")
        (top / "read").write_bytes(os.urandom(_READ_MIB * _MIB))
        loads = {"write": _write(top), "read": _read(top), "deliver": _deliver(top)}

        def run_all(seconds: float) -> None:
            list(pool.map(lambda load: _speed(load, time.monotonic(), seconds), loads.values()))

        run_all(4)
        FAULTS[fault](machines)
        began = time.monotonic()
        watcher = pool.submit(_watch_status, machines, began, found) if fault not in ("healthy", "dead") else None
        run_all(_ADAPTING)
        # A call that still hangs after the time for adapting counts against the first load.
        since = began + _ADAPTING
        for name, load in loads.items():
            found[name] = round(_speed(load, since, _MEASURED), 1)
            since = time.monotonic()
        while watcher and not watcher.done():
            run_all(1)
        for load in loads.values():
            load.close()
    return found
