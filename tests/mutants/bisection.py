"""Finds the mutants that make a case fail."""


def culprits(suspects, run):
    """Returns a set of the suspects that has failed twice, and of which none can be left out. It is empty if the failure does
    not repeat. The suspects have failed together, and `run` gives the outcome with a set of them on."""
    suspects, passed = frozenset(suspects), set()
    while len(suspects) > 1:
        names = sorted(suspects)
        half = frozenset(names[:len(names) // 2])
        smaller = first_failing([half, suspects - half], run, passed)
        if not smaller:
            # Leaving out one at a time takes many runs, which a flaky case is not worth.
            if not run(suspects).failed:
                return frozenset()
            for name in names:
                if name in suspects and len(suspects) > 1:
                    suspects = first_failing([suspects - {name}], run, passed) or suspects
            if len(suspects) == len(names):
                return suspects
        else:
            suspects = smaller
    return suspects if suspects and run(suspects).failed else frozenset()


def first_failing(groups, run, passed):
    """Returns what the first group that fails has reached. Adds those that pass to `passed`, and skips these."""
    for group in groups:
        if group not in passed and (outcome := run(group)).failed:
            return outcome.reached or group
        passed.add(group)
    return None
