"""Judges the history of a workload. Every error and every anomaly is a finding, unless the workload names the reason for it."""
import collections
import dataclasses
import math

# A lock is lost after 12 s of silence, which begins with the last message before the outage and ends with the reconnection.
FENCING_SECONDS = 10
WRITE_BACK_SECONDS = 3  # An outage may catch what a turn did so long before it.
RECOVERY_SECONDS = 10  # For so long after an outage a mount may still be reconnecting and replaying.
GOOD_TURNS_MIN = 4


@dataclasses.dataclass
class Outage:
    host: int
    begin: float
    end: float = math.inf

    def fences(self):
        return self.end - self.begin >= FENCING_SECONDS


class Outages:
    """Tells whether an outage can have touched a turn."""

    def __init__(self, outages):
        self.outages = outages

    def _touching(self, turn):
        return [outage for outage in self.outages
                if outage.begin - WRITE_BACK_SECONDS <= turn.end and turn.since <= outage.end + RECOVERY_SECONDS]

    def silent(self, host, turn):
        return any(outage.host == host for outage in self._touching(turn))

    def fenced(self, turn):
        """The hosts that were silent for long enough to lose a lock to another host."""
        return {outage.host for outage in self._touching(turn) if outage.fences()}


@dataclasses.dataclass
class Verdict:
    findings: dict  # The (turn, detail) of each kind.
    good: collections.Counter  # Turns without an error, by role.
    excused: int


def judge(workload, turns, outages):
    findings, excused = collections.defaultdict(list), 0
    for turn in turns:
        suspects = list(turn.anomalies)
        if turn.error:
            suspects.append((f"{turn.call} gives {turn.error}", f"after {turn.end - turn.begin:.1f} s"))
        for kind, detail in suspects:
            if workload.excuses(kind, turn, outages):
                excused += 1
            else:
                findings[kind].append((turn, detail))
    for kind, turn, detail in workload.check(turns, outages):
        findings[kind].append((turn, detail))
    good = collections.Counter(turn.role for turn in turns if not turn.error)
    for role in workload.roles:
        if good[role] < GOOD_TURNS_MIN:
            findings["too little work"].append((None, f"{good[role]} turns of '{role}' went without an error"))
    return Verdict(findings, good, excused)
