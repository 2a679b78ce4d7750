"""The three kinds of locks behind one interface. All cover the whole file."""
import fcntl
import struct

KINDS = ("flock", "fcntl", "ofd")


def _set_ofd(descriptor, command, lock_type):
    fcntl.fcntl(descriptor, command, struct.pack("hhqqi4x", lock_type, 0, 0, 0, 0))


def _set(kind, descriptor, operation):
    (fcntl.flock if kind == "flock" else fcntl.lockf)(descriptor, operation)


def lock(kind, descriptor):
    if kind == "ofd":
        _set_ofd(descriptor, fcntl.F_OFD_SETLKW, fcntl.F_WRLCK)
    else:
        _set(kind, descriptor, fcntl.LOCK_EX)


def try_lock(kind, descriptor):
    """Raises BlockingIOError if somebody else has the lock."""
    if kind == "ofd":
        _set_ofd(descriptor, fcntl.F_OFD_SETLK, fcntl.F_WRLCK)
    else:
        _set(kind, descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)


def unlock(kind, descriptor):
    if kind == "ofd":
        _set_ofd(descriptor, fcntl.F_OFD_SETLK, fcntl.F_UNLCK)
    else:
        _set(kind, descriptor, fcntl.LOCK_UN)
