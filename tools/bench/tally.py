"""The sums over the timed sections of one row in one round."""

import collections
import dataclasses


@dataclasses.dataclass
class Tally:
    sections: int = 0
    count: float = 0  # operations, files or megabytes
    seconds: float = 0  # what the operations took
    elapsed: float = 0  # what the sections took, which is more if they did other things as well
    cpu: float = 0  # seconds of the target's processes
    other_cpu: float = 0  # seconds of programs outside the benchmark
    counters: dict[str, float] = dataclasses.field(default_factory=lambda: collections.defaultdict(float))
    least_share: float | None = None
    wrong: str = ""

    def add_counters(self, *, before: dict[str, float], after: dict[str, float]) -> None:
        for name, value in after.items():
            self.counters[name] += value - before.get(name, 0)

    def add_shares(self, shares: list[int]) -> None:
        """`shares`: how many operations each mount did. The least fair section counts."""
        share = min(shares) / max(*shares, 1)
        self.least_share = share if self.least_share is None else min(share, self.least_share)

    def message(self) -> dict[str, object]:
        # More than a tenth of a core, and 0.05 s on top, because the kernel counts CPU time coarsely.
        disturbed = self.other_cpu > self.elapsed / 10 + 0.05 * self.sections
        return {"count": self.count, "seconds": self.seconds, "cpu": self.cpu, "disturbed": disturbed,
                "least_share": self.least_share, "wrong": self.wrong, "counters": self.counters}
