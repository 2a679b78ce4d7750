"""The Python counterpart of wait_until in lib.sh."""
import time

from settings import HANG_SECONDS


def wait_until(what, condition):
    end = time.monotonic() + HANG_SECONDS
    while not condition():
        assert time.monotonic() < end, f"gave up waiting: {what}"
        time.sleep(0.05)
