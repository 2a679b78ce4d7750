"""The size and the time limits of a test run. These are the Python counterparts of the functions in lib.sh."""
import os
import random

FULL = os.environ.get("CHORDFS_TEST_FULL") == "1"
TIMED = os.environ.get("CHORDFS_TEST_TIMED") == "1"
HANG_SECONDS = 300


def sized(short, full):
    return full if FULL else short


def sampler(share):
    """Returns a function that tells whether to run the next case of a matrix. The short size runs a fixed share of them."""
    choices = random.Random(1)
    return lambda: FULL or choices.random() < share


def time_limit(seconds):
    """A timed run asserts the given limit. Any other run only guards against a hang, because the machine may be busy."""
    return seconds if TIMED else max(seconds, HANG_SECONDS)
