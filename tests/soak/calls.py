"""The system calls of one turn, made so that the history can name the one that failed."""
import contextlib
import errno
import os

READ_BYTES = 1 << 20


class Calls:
    """A context manager. It notes an OSError in the turn instead of raising it, and closes what the turn has opened."""

    def __init__(self, turn):
        self.turn, self.facts, self.label = turn, turn.facts, turn.label
        self.descriptors = []

    def __enter__(self):
        return self

    def __exit__(self, _, exception, __):
        if isinstance(exception, OSError):
            self._note(exception)
        while self.descriptors:
            try:
                os.close(self.descriptors.pop())
            except OSError as error:
                if not self.turn.error:
                    self.turn.call = "close"
                    self._note(error)
        return isinstance(exception, OSError)

    def _note(self, error):
        self.turn.error = errno.errorcode.get(error.errno, str(error))

    def __call__(self, function, *arguments):
        self.turn.call = function.__name__
        return function(*arguments)

    def anomaly(self, kind, detail=""):
        self.turn.anomalies.append((kind, detail))

    def open(self, path, flags):
        self.descriptors.append(self(os.open, path, flags, 0o755))
        return self.descriptors[-1]

    def close(self, descriptor):
        self.descriptors.remove(descriptor)
        self(os.close, descriptor)

    def keep(self, descriptor):
        """Leaves the descriptor open after the turn."""
        self.descriptors.remove(descriptor)
        return descriptor

    def write(self, descriptor, data, offset=None):
        written = self(os.write, descriptor, data) if offset is None else self(os.pwrite, descriptor, data, offset)
        if written != len(data):
            self.anomaly("a short write", f"{written} of {len(data)} bytes")

    def write_file(self, path, data, flags=os.O_CREAT | os.O_EXCL):
        descriptor = self.open(path, os.O_WRONLY | flags)
        self.write(descriptor, data)
        self.close(descriptor)

    def read_file(self, path):
        descriptor = self.open(path, os.O_RDONLY)
        data = b"".join(iter(lambda: self(os.read, descriptor, READ_BYTES), b""))
        self.close(descriptor)
        return data

    def read_file_if_there(self, path):
        with contextlib.suppress(FileNotFoundError):
            return self.read_file(path)
        return None
