"""The outage of stalled_calls.sh: stalled_calls.py PATIENT-MOUNT HASTY-MOUNT NODE-PID"""
import ctypes
import errno
import functools
import multiprocessing
import os
import pathlib
import signal
import sys
import time

from errors import error_of
from waiting import wait_until

AT_FDCWD, STATX_BASIC_STATS = -100, 0x7ff
FLOCK_TIMED_OUT = 99
patient, hasty, node = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), int(sys.argv[3])
libc = ctypes.CDLL(None, use_errno=True)  # Python's own calls would repeat after EINTR.
buffer = ctypes.create_string_buffer(4096)
processes = multiprocessing.get_context("fork")

CALLS = {"stat": lambda top, file: libc.statx(AT_FDCWD, bytes(top / "file"), 0, STATX_BASIC_STATS, buffer),
         "open": lambda top, file: libc.open(bytes(top / "file"), os.O_RDONLY),
         "read": lambda top, file: libc.read(file, buffer, len(buffer)),
         "mkdir": lambda top, file: libc.mkdir(bytes(top / "new"), 0o755),
         "ftruncate": lambda top, file: libc.ftruncate(file, ctypes.c_long(1)),
         "flock": lambda top, file: os.execlp("flock", "flock", "-w", "1", "-E", str(FLOCK_TIMED_OUT), str(file))}
# A mkdir that is still looking its name up has changed nothing, and may be repeated.
ERRORS = {"stat": {errno.EINTR}, "open": {errno.EINTR}, "read": {errno.EINTR}, "mkdir": {errno.EINTR, errno.EIO},
          "ftruncate": {errno.EIO}, "flock": {FLOCK_TIMED_OUT}}


class Program:
    """It opens a file of its own, makes one call in the outage, and exits with the call's errno."""

    def __init__(self, call, handled):
        self.call, self.handled = call, handled
        self.name = f"{call}-{handled.name if handled else 'alone'}"
        self.is_ready, self.may_call = processes.RawValue("b"), processes.RawValue("b")
        self.process = processes.Process(target=self.run, daemon=True)
        self.process.start()
        wait_until(f"{self.name} is ready", lambda: self.is_ready.value)

    def run(self):
        (top := patient / self.name).mkdir()
        (top / "file").write_text("contents")
        file = os.open(top / "file", os.O_RDWR)
        os.fsync(file)
        os.set_inheritable(file, True)
        if self.handled:
            signal.signal(self.handled, lambda *_: None)
        self.is_ready.value = True
        wait_until("the outage", lambda: self.may_call.value)
        os._exit(ctypes.get_errno() if CALLS[self.call](top, file) < 0 else 0)

    def send_signal(self):
        if self.handled and self.process.is_alive():
            os.kill(self.process.pid, self.handled)


def has_ended(program):
    """Signals are repeated, because one may come before the call."""
    for one in programs:
        one.send_signal()
    return not program.process.is_alive()


def time_out_lookup():
    """The change recalls the name but not the attributes of the directory above, so the lookup itself waits."""
    (patient / "site/uploads").touch()
    (hasty / "site").stat()
    os.kill(node, signal.SIGSTOP)
    wait_until("the name is stale", lambda: error_of(os.stat, hasty / "site/uploads") != 0)


ending = [Program(call, handled) for call in CALLS if call != "flock" for handled in (signal.SIGINT, signal.SIGTERM)]
ending.append(Program("flock", None))
lasting = [Program("stat", handled) for handled in (signal.SIGALRM, signal.SIGUSR1)]
programs = ending + lasting
try:
    time_out_lookup()
    assert error_of(os.stat, hasty / "site/uploads/file") == errno.EIO
    # By now all leases have expired.
    for program in programs:
        program.may_call.value = True
    for program in ending:
        wait_until(f"{program.name} ends", functools.partial(has_ended, program))
        assert program.process.exitcode in ERRORS[program.call], f"{program.name} gives {program.process.exitcode}"
    time.sleep(1)
    assert not (ended := [program.name for program in lasting if has_ended(program)]), f"{ended} did not wait"
    os.kill(node, signal.SIGCONT)
    for program in lasting:
        wait_until(f"{program.name} ends after the outage", functools.partial(has_ended, program))
        assert program.process.exitcode == 0, f"{program.name} gives {program.process.exitcode}"
finally:
    os.kill(node, signal.SIGCONT)
    for program in programs:
        program.process.kill()
