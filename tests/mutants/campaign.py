"""Group testing: runs each case with all surviving mutants on, and bisects a failure."""
import collections
import threading

import bisection
from cases import SKIPPED, TIMED_OUT

# These limits end hangs, and measure nothing. A case that has passed before gets a multiple of its time instead.
SECONDS_MAX = {"unit": 120, "sim": 180, "swarm": 60, "mount": 600}
CONTROL_SECONDS_MAX = 1500
SOLO_SEEDS = 50


class Campaign:
    """Several threads may call test() and retest(). `seconds` has the time of each case that has passed, and is updated."""

    def __init__(self, mutants, seconds, last_kills, report):
        self.alive = frozenset(mutants)
        self.seconds, self.last_kills, self.report = seconds, last_kills, report
        self.killers = {}
        self.reached = collections.Counter()
        self.unusable = []  # The names of the cases that fail without a mutant, or are skipped.
        self.solo = collections.Counter()  # For how many more seeds a mutant runs alone.
        self.lock = threading.Lock()
        self.is_stopped = False

    def test(self, case):
        with self.lock:
            solo = set(self.solo) if case.stage == "swarm" else set()
            self.solo -= collections.Counter(solo)
        reached = self.run_groups(case, [self.alive - solo, *({name} for name in solo)])
        with self.lock:
            self.reached.update(reached)

    def retest(self, case):
        """Runs the case with each mutant that it killed last time, which saves the search."""
        self.run_groups(case, [{name} for name in self.last_kills.by(case.name)])

    def run_groups(self, case, groups):
        """Returns the mutants that the case has reached, or none if it fails without them too."""
        reached, is_sound = set(), False
        while groups:
            if not (group := self.alive & groups.pop()):
                continue
            outcome = self.run(case, group)
            reached |= outcome.reached
            if outcome.code == 0:
                continue
            if not (is_sound := is_sound or self.passes_without_mutants(case)):
                return set()
            groups += self.blame(case, group, outcome)
        return reached

    def run(self, case, mutants):
        known = self.seconds.get(case.name)
        limit = SECONDS_MAX[case.stage] if known is None else SECONDS_MAX[case.stage] / 4 + 5 * known
        outcome = None if self.is_stopped else case.run(mutants, limit if mutants else CONTROL_SECONDS_MAX)
        if self.is_stopped:
            raise InterruptedError
        if outcome.code == 0:
            self.seconds[case.name] = outcome.seconds
        return outcome

    def passes_without_mutants(self, case):
        control = self.run(case, frozenset())
        if control.code != 0:
            self.unusable.append(case.name)
            self.report(f"{case.name} {'is skipped' if control.code == SKIPPED else 'fails'} without any mutant", control)
        return control.code == 0

    def blame(self, case, group, failure):
        """Returns the groups with which the case is still to run."""
        def run(mutants):
            nonlocal failure
            outcome = self.run(case, mutants)
            failure = outcome if outcome.failed else failure
            return outcome
        suspects = failure.reached or group
        if not suspects <= self.alive:  # Another thread has killed one meanwhile, which is the likely cause.
            return [group]
        found = bisection.culprits(suspects, run)
        if not found:
            self.report(f"{case.name} has failed, but not again; it had reached: {' '.join(sorted(failure.reached))}", failure)
            return []
        if len(found) == 1:
            self.kill(*found, case, failure)
            return [group - found]
        self.report(f"{case.name} fails only with these together: {' '.join(sorted(found))}", failure)
        # One of them may be guilty, while the others only change the history of this seed.
        if case.stage == "swarm":
            with self.lock:
                self.solo |= collections.Counter(dict.fromkeys(found, SOLO_SEEDS))
        return [group - found, *({name} for name in found)]

    def kill(self, mutant, case, failure):
        with self.lock:
            if mutant in self.alive:
                self.alive -= {mutant}
                self.killers[mutant] = case.name + (", which hangs" if failure.code == TIMED_OUT else "")
                self.last_kills.record(mutant, case.name)
                self.report(f"killed {mutant}: {self.killers[mutant]}", failure)
