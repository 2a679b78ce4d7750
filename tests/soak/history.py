"""The history of the torture test: one line for each turn of a worker, kept outside the ring.

A turn is a few calls that belong together, such as open, lock, read, write, close. It ends at its first error. Times are those of
CLOCK_MONOTONIC, which all processes share.
"""
import dataclasses
import glob
import json


@dataclasses.dataclass(slots=True)
class Turn:
    role: str
    host: int
    number: int  # Counts the turns of its worker.
    since: float  # When the worker's previous turn in this role began. An error may report a loss of that turn.
    begin: float
    end: float = 0.0
    call: str = ""  # The last one, or the one that failed.
    error: str = ""  # The name of its errno.
    facts: dict = dataclasses.field(default_factory=dict)  # What the workload's check needs.
    anomalies: list = dataclasses.field(default_factory=list)  # (kind, detail) of results that were wrong on their face.

    @property
    def label(self):
        """Unique among the turns of one role."""
        return f"{self.host}.{self.number}"


def append(file, turn):
    print(json.dumps(dataclasses.asdict(turn)), file=file, flush=True)


def load(directory, workload):
    turns = []
    for path in glob.glob(f"{directory}/{workload}.*"):
        with open(path, encoding="utf-8") as file:
            turns += [Turn(**json.loads(line)) for line in file if line.endswith("\n")]
    return sorted(turns, key=lambda turn: turn.begin)
