"""What runs inside a world (world.py): starts one target, mounts it, measures, and says each figure as a line of JSON.

Its only argument is the order: {"target": NAME, "works": [NAME…], "rows": [NAME…], "scale": NUMBER, "folder": PATH}, with
"round_trip", "node_round_trip", "sync_delay" and "flush_time" in seconds.
"""

import json
import os
import pathlib
import subprocess
import sys
import threading

import link
from processes import run
from rows import BY_NAME
from slow_sync import SlowDisks
from stage import Stage
from targets import TARGETS
from work import WORKS

# Not of 127.0.0.0/8: MooseFS refuses that for its servers. It is on the loopback interface of a network without any other.
ADDRESS = "10.9.0.1"

# In this world alone, /run is empty: servers leave sockets and numbers of processes there.
FOLDER = pathlib.Path("/run/bench")  # The order's folder. Not every server takes a long path, or one with spaces.
MACHINE = pathlib.Path("/run/machine")  # The whole machine's /proc.


def say(**message):
    print(json.dumps(message), flush=True)


def first_process(order):
    """Process 1 of the world: buries daemons that have ended, and ends with its standard input or with the measuring process.

    It touches no mount itself, so that it can end when a mount hangs.
    """
    run("mount", "-t", "tmpfs", "run", "/run")
    for source, place in (("/proc", MACHINE), (order["folder"], FOLDER)):
        place.mkdir()
        run("mount", "--bind", source, place)
    run("mount", "-t", "proc", "proc", "/proc")
    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", f"{ADDRESS}/32", "dev", "lo")
    if order["round_trip"]:
        link.connect(ADDRESS, order["round_trip"])
    else:
        link.connect_directly(ADDRESS)
    if order["node_round_trip"]:
        link.separate_servers(ADDRESS, order["node_round_trip"])
    measuring = subprocess.Popen([sys.executable, "-B", __file__, json.dumps(order)], stdin=subprocess.DEVNULL)

    def end_with_input():
        sys.stdin.buffer.read()
        os._exit(1)

    threading.Thread(target=end_with_input, daemon=True).start()
    while os.wait()[0] != measuring.pid:
        pass
    os._exit(0)


def measure(order):
    target = TARGETS[order["target"]](FOLDER, ADDRESS, link.ON_FAR_SIDE)
    disks = SlowDisks(FOLDER, sync_delay=order["sync_delay"], flush_time=order["flush_time"])
    with disks.preloaded():
        target.start()

    def counters():
        flushes = {"flushes": disks.flushes() / target.servers} if order["flush_time"] and target.servers else {}
        return {"link_bytes": link.traffic(), **flushes, **target.counters()}

    stage = Stage(target, FOLDER, MACHINE, order["scale"], say, rows=order["rows"], counters=counters)
    say(version=target.version())
    for work in order["works"]:
        for number in stage.passes(*(row.name for row in BY_NAME.values() if row.work == work)):
            with stage.fresh_folder(f"{work}{number}"):
                WORKS[work](stage)
        say(done=work)


def main():
    order = json.loads(sys.argv[1])
    if os.getpid() == 1:
        first_process(order)
    if os.getppid() != 1:
        sys.exit("session.py is for world.py alone: it would change this machine's own network and mounts")
    try:
        measure(order)
    except Exception as error:  # Whatever it is, the table says that this target failed here, and why.
        say(error=f"{type(error).__name__}: {error}")
        raise


if __name__ == "__main__":
    main()
