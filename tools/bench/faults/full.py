"""How well writers use a link that is full, and how a stream delays another mount's fsync."""

import concurrent.futures
import os
import pathlib
import statistics
import time

from faults.machines import CLIENT, NODES, Machines

_SECONDS = 60


def _write(path: pathlib.Path, size: int) -> float:
    data = os.urandom(min(size, 1 << 20))
    began = time.monotonic()
    with open(path, "wb", buffering=0) as file:
        for done in range(0, size, len(data)):
            file.write(data[:size - done])
        os.fsync(file)
    return time.monotonic() - began


def measure_link(side: str, megabits: int, writers: int) -> dict[str, object]:
    """Each writer has a mount. The limit is on the link that the mounts share, or on that of each node."""
    size = megabits * 125_000 * _SECONDS // writers
    with Machines() as machines, concurrent.futures.ThreadPoolExecutor(writers) as pool:
        machines.send_single_packets()
        machines.command("mkdir", *(f"/d{number}" for number in range(writers)))
        paths = [machines.mount() / f"d{number}/file" for number in range(writers)]
        limited = (CLIENT,) if side == "mounts" else NODES
        for machine in limited:
            machines.limit(machine, megabits)
        began = time.monotonic()
        list(pool.map(lambda path: _write(path, size), paths))
        # The last replicas follow the acknowledgement.
        machines.command("status", "--wait")
        took = time.monotonic() - began
        return {"fill": round(_SECONDS / took, 2), "sent": round(max(map(machines.passed, limited)) / size / writers, 3)}


def measure_fairness(kibibytes: int) -> dict[str, object]:
    """Returns the median seconds of a small write with fsync, on disks whose syncs take 25 ms each."""
    with Machines() as machines, concurrent.futures.ThreadPoolExecutor() as pool:
        machines.command("mkdir", "/small", "/stream")
        small, stream = machines.mount() / "small", machines.mount() / "stream"
        for machine in NODES:
            machines.delay_syncs(machine, 0.025)

        def write_small(name: str) -> float:
            time.sleep(0.3)
            return _write(small / name, kibibytes << 10)

        alone = statistics.median(write_small(f"alone{number}") for number in range(15))
        streaming = pool.submit(_write, stream / "file", 400 << 20)
        beside: list[float] = []
        while not streaming.done():
            beside.append(write_small(f"beside{len(beside)}"))
        return {"alone": round(alone, 3), "beside": round(statistics.median(beside), 3), "worst": round(max(beside), 3),
                "stream": round(400 / streaming.result(), 1)}
