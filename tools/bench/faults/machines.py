"""A ring whose nodes and mounts have network namespaces of their own, joined by a bridge whose ports can be made sick."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from typing import Self

from processes import run, start, succeeds, wait_until

_BIN = pathlib.Path(os.environ.get("CHORDFS_BIN") or pathlib.Path(__file__).resolve().parents[3] / "build/bin").absolute()
NODES = (1, 2, 3)
CLIENT = 9
# One sync at a time takes as many microseconds as the file $SYNC_DELAY is long.
_SPINDLE = """\
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t moved = PTHREAD_COND_INITIALIZER;
static unsigned long tickets, served;
static int in_turn(long call, int file) {
  struct stat delay;
  if (stat(getenv("SYNC_DELAY"), &delay) == 0) {
    pthread_mutex_lock(&lock);
    for (unsigned long ticket = tickets++; ticket != served;) pthread_cond_wait(&moved, &lock);
    pthread_mutex_unlock(&lock);
    usleep(delay.st_size);
    pthread_mutex_lock(&lock);
    ++served;
    pthread_cond_broadcast(&moved);
    pthread_mutex_unlock(&lock);
  }
  return syscall(call, file);
}
int fsync(int file) { return in_turn(SYS_fsync, file); }
int fdatasync(int file) { return in_turn(SYS_fdatasync, file); }
"""


def address(machine: int) -> str:
    return f"10.77.0.{machine}"


def _on(machine: int) -> tuple[str, str]:
    return "nsenter", f"--net=/run/netns/machine{machine}"


class Machines:
    """The caller has network, mount and PID namespaces of its own, whose end removes all but the folder."""

    def __init__(self, mtu: int = 1500) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="chordfs-faults-", dir="/var/tmp"))
        self.mtu = mtu
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.mounts: list[pathlib.Path] = []

    def __enter__(self) -> Self:
        run("mount", "-t", "tmpfs", "none", "/run")
        os.environ.update(CHORDFS_KEYS=str(self.folder / "keys"), CHORDFS_VIA=f"{address(1)}:6000", HOME=str(self.folder))
        (self.folder / "spindle.c").write_text(_SPINDLE, encoding="ascii")
        run("cc", "-shared", "-fPIC", "-o", self.folder / "spindle.so", self.folder / "spindle.c")
        run("ip", "link", "add", "switch", "up", "address", "2:0:0:0:0:64", "type", "bridge")
        run("ip", "address", "add", f"{address(100)}/24", "dev", "switch")
        for machine in (*NODES, CLIENT):
            self._plug_in(machine)
        if self.mtu > 1500:
            self.send_single_packets()
        for machine in NODES:
            self._start_node(machine)
        run(_BIN / "chordfs", "status", "--wait")
        return self

    def __exit__(self, *error: object) -> None:
        for node in self.nodes.values():
            node.kill()
            node.wait()
        for mount in self.mounts:
            succeeds("umount", "--internal-only", "--force", "--lazy", "--no-canonicalize", mount)
        if logs := os.environ.get("CHORDFS_BENCH_LOGS"):
            for log in self.folder.glob("*.log"):
                shutil.copy(log, logs)
        shutil.rmtree(self.folder, ignore_errors=True)

    def _plug_in(self, machine: int) -> None:
        mtu = ("mtu", str(self.mtu))
        run("ip", "netns", "add", f"machine{machine}")
        run("ip", "link", "add", f"port{machine}", "up", *mtu, "master", "switch", "type", "veth",
            "peer", "name", "eth0", *mtu, "netns", f"machine{machine}")
        run(*_on(machine), "ip", "link", "set", "lo", "up")
        run(*_on(machine), "ip", "link", "set", "eth0", "up")
        run(*_on(machine), "ip", "address", "add", f"{address(machine)}/24", "dev", "eth0")

    def _start_node(self, machine: int) -> None:
        log = self.folder / f"node{machine}.log"
        entry = ("--arcs", "16") if machine == 1 else (os.environ["CHORDFS_VIA"],)
        self.nodes[machine] = start(
            log, *_on(machine), "env", f"LD_PRELOAD={self.folder}/spindle.so", f"SYNC_DELAY={self.folder}/delay{machine}",
            _BIN / "chordfs-node", "6000", *entry, "--listen", address(machine), "--host", f"machine{machine}",
            "--data", self.folder / f"data{machine}", "--notes", self.folder / "notes")
        wait_until(f"node {machine} serves", lambda: b"serving" in log.read_bytes())

    def mount(self, *options: str) -> pathlib.Path:
        point = self.folder / f"mount{len(self.mounts)}"
        point.mkdir()
        run(*_on(CLIENT), _BIN / "chordfs-mount", point, "--via", os.environ["CHORDFS_VIA"], "--log-file", f"{point}.log",
            *options)
        self.mounts.append(point)
        return point

    @staticmethod
    def command(*words: str) -> str:
        return subprocess.run([_BIN / "chordfs", *words], capture_output=True, text=True, check=False).stdout

    @staticmethod
    def send_single_packets() -> None:
        """A veth passes the large segments of offloading whatever its MTU, and a shaper drops them whole."""
        for machine in (*NODES, CLIENT):
            run(*_on(machine), "ip", "link", "set", "eth0", "gso_max_segs", "1")

    @staticmethod
    def limit(machine: int, megabits: int) -> None:
        shaper = ("root", "tbf", "rate", f"{megabits}mbit", "burst", f"{max(16, megabits)}k", "latency", "50ms")
        run("tc", "qdisc", "replace", "dev", f"port{machine}", *shaper)
        run(*_on(machine), "tc", "qdisc", "replace", "dev", "eth0", *shaper)

    @staticmethod
    def passed(machine: int) -> int:
        """Returns how many bytes a mount's limited link has sent, or a node's has received, with all headers."""
        side, device = (_on(machine), "eth0") if machine == CLIENT else ((), f"port{machine}")
        return int(re.findall(r"Sent (\d+)", run(*side, "tc", "-s", "qdisc", "show", "dev", device))[0])

    @staticmethod
    def cut(one: int, other: int) -> None:
        run(*_on(one), "ip", "neighbour", "replace", address(other), "lladdr", "2:0:0:0:0:99", "dev", "eth0")

    @staticmethod
    def set_port_mtu(machine: int, mtu: int) -> None:
        run("ip", "link", "set", f"port{machine}", "mtu", str(mtu))

    def delay_syncs(self, machine: int, seconds: float) -> None:
        (self.folder / f"delay{machine}").write_bytes(bytes(round(seconds * 1e6)))
