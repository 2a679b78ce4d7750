"""What the torture test asks of a workload."""
import os


class Workload:
    """Programs that work in one directory of the ring, and the rules for what they may see. Each worker has a forked copy."""

    name = ""
    roles = ()  # Each must have some turns without an error.

    def __init__(self, hosts, seed):
        self.hosts = range(hosts)
        self.seed = seed

    def prepare(self, worker):
        with worker.turn("prepare") as calls:
            calls(os.mkdir, worker.top)
            self.populate(worker, calls)
            calls(os.fsync, calls.open(worker.top, os.O_RDONLY))

    def populate(self, worker, calls):
        """Makes what must be there before the workers start."""

    def workers(self):
        """Returns (host, function of a Worker) for each process. By default each host runs `work`."""
        return [(host, self.work) for host in self.hosts]

    def audit(self, worker):
        """Runs on a fresh mount after all workers have ended."""

    def losses(self, outage, turns):
        """Globs of the paths whose changes this outage may cost its host, which made these turns meanwhile."""
        return []

    def excuses(self, kind, turn, outages):
        """Whether the guarantees allow this turn an anomaly, or an error of the kind "CALL gives ERRNO"."""
        return False

    def check(self, turns, outages):
        """Yields (kind, turn, detail) for what only a comparison of turns can show. They are sorted by their beginning."""
        return ()


def share_directory(worker, calls):
    """After two hosts have changed names in a directory, its changes wait for the ring (packaging/manual/guarantees.md)."""
    for top in worker.tops:
        calls.write_file(f"{top}/visit", b"")
        calls(os.unlink, f"{top}/visit")


def audited(turns):
    """The turn of the audit. It is None if the run ended early or the audit failed, which are findings already."""
    return next((turn for turn in turns if turn.role == "audit" and not turn.error), None)
