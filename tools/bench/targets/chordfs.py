"""ChordFS: three nodes, everything by default."""

import itertools
import os
import pathlib
import shutil
import tempfile
import time

from processes import run, start, succeeds, wait_until
from targets import chordfs_counters
from targets.target import Target

_BIN = pathlib.Path(os.environ.get("CHORDFS_BIN") or pathlib.Path(__file__).resolve().parents[3] / "build/bin").absolute()
_BASELINE = pathlib.Path(os.environ.get("CHORDFS_BASELINE", "/usr/bin")).absolute()
_RELEASED = pathlib.Path(os.environ.get("CHORDFS_RELEASED", "."))
_PROGRAMS = ("chordfs-node", "chordfs-mount", "chordfs")

# After a node has joined, some of what others lead becomes its own. So many seconds later that is over.
_LEADERS_MOVE = 5
# The training set fits up to --scale 6.
_DISK_CACHE_SIZE = "4G"


class ChordFS(Target):
    title = "ChordFS"
    programs = tuple(str(_BIN / program) for program in _PROGRAMS)
    remedy = "build it: cmake -S . -B build -G Ninja && ninja -C build chordfs-node chordfs-mount chordfs (or set CHORDFS_BIN)"
    node_options = ()

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self._node_logs = {}  # by process ID
        self._mount_logs = {}  # by mount point
        self._mount_numbers = itertools.count()

    def start(self):
        node, _, command = self.programs[:3]
        # Else the ring would be noted on the machine, and its key be there for ever.
        notes = self.folder / "notes"
        os.environ["CHORDFS_KEYS"] = str(self.folder / "keys")
        for port in range(6000, 6000 + self.servers):
            peer = [] if port == 6000 else [f"{self.address}:6000"]
            log = self.folder / f"node{port}.log"
            server = start(log, node, str(port), *peer, "--listen", self.address, "--data", self.folder / f"data{port}",
                           "--notes", notes, *self.node_options)
            self._node_logs[server.pid] = log
            wait_until(f"node {port} serves", lambda server=server, log=log: self._serves(server, log))
        self.configure(command, f"{self.address}:6000")
        # Nodes that have just joined are still being filled. That is not what is measured.
        wait_until("all copies are there", lambda: succeeds(command, "status", "--via", f"{self.address}:6000"))
        time.sleep(_LEADERS_MOVE)

    def configure(self, command: str, via: str) -> None:
        """Changes the settings of the new ring."""

    @staticmethod
    def _serves(server, log):
        text = log.read_text(encoding="utf-8", errors="replace")
        if server.poll() is not None:
            raise RuntimeError(f"a node ended instead of serving: {text[-500:]}")
        return "serving" in text

    def mount(self, point):
        # A log for each mount, because its predecessor at this point may still be ending.
        log = self._mount_logs[point] = self.folder / f"mount-{next(self._mount_numbers)}.log"
        self.run_on_client(self.programs[1], point, "--via", f"{self.address}:6000,{self.address}:6001", "--log-file", log,
                           *self._delegations(), *self.mount_options(point))

    def mount_options(self, point: pathlib.Path) -> tuple[str, ...]:
        return ()

    def counters(self):
        mount_logs = [log for point, log in self._mount_logs.items() if os.path.ismount(point)]
        return chordfs_counters.read(mount_logs, self._node_logs)

    def _delegations(self):
        """A mount in a container is synchronous by default. The figures are to be those of a host."""
        return ("-o", "nodirsync") if "nodirsync" in run(self.programs[1], "--help") else ()

    def version(self):
        return run(self.programs[2], "--version")


class Baseline(ChordFS):
    """Another build, such as the last release, shows what a change has cost."""
    title = "ChordFS, baseline"
    programs = tuple(str(_BASELINE / program) for program in _PROGRAMS)
    remedy = "set CHORDFS_BASELINE to the directory of its programs"


class Plain(ChordFS):
    """Only a ring that version 0.1 created runs without TLS, so that version's node creates the first store."""
    title = "ChordFS, no TLS"
    first_node = str(_RELEASED / "d29bb0b/chordfs-node")
    programs = (*ChordFS.programs, first_node)
    remedy = f"{ChordFS.remedy}; run tests/released/make.sh d29bb0b"

    def start(self) -> None:
        log = self.folder / "creator.log"
        creator = start(log, self.first_node, "6000", "--listen", self.address, "--data", self.folder / "data6000")
        wait_until("version 0.1 serves", lambda: self._serves(creator, log))
        creator.terminate()
        creator.wait()
        super().start()

    def configure(self, command: str, via: str) -> None:
        wait_until("the ring is upgraded", lambda: succeeds(command, "upgrade", "--via", via))


class Cached(ChordFS):
    """Each mount keeps blocks in a directory, on the same disk as the nodes."""
    title = "ChordFS, disk cache"

    def mount_options(self, point: pathlib.Path) -> tuple[str, ...]:
        # The benchmark mounts again only for cold caches, so each mount begins with an empty one.
        for old in self.folder.glob(f"cache-{point.name}-*"):
            shutil.rmtree(old, ignore_errors=True)
        cache = tempfile.mkdtemp(prefix=f"cache-{point.name}-", dir=self.folder)
        return ("-o", f"cache-dir={cache}", "-o", f"cache-dir-size={_DISK_CACHE_SIZE}")


class SixNodes(ChordFS):
    """This has the nodes of Coded, and replicas."""
    title = "ChordFS, 6 nodes"
    servers = 6


class Coded(SixNodes):
    title = "ChordFS 4+2"

    def configure(self, command: str, via: str) -> None:
        wait_until("the code is set", lambda: succeeds(command, "coding", "4+2", "--force", "--via", via))


class Relaxed(ChordFS):
    """What no program has fsynced is synced within 100 ms, but not before a call returns."""
    title = "ChordFS, relaxed"
    node_options = ("--durability", "relaxed")
