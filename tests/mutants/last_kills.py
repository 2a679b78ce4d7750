"""Which case killed each mutant last time. This only orders the work: a kill counts when it happens again."""


class LastKills:
    """Reads `committed`, then `latest`, and saves to `latest`. A line has a mutant, a space and a case."""

    def __init__(self, mutants, committed, latest):
        lines = [line for path in (committed, latest) if path.exists() for line in path.read_text().splitlines()]
        self.cases = {mutant: case for mutant, _, case in (line.partition(" ") for line in lines) if mutant in mutants}
        self.latest = latest

    def by(self, case):
        return [mutant for mutant, killer in self.cases.copy().items() if killer == case]

    def record(self, mutant, case):
        self.cases[mutant] = case
        self.latest.write_text("".join(f"{name} {killer}\n" for name, killer in sorted(self.cases.items())))
