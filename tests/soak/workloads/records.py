"""Self-describing records: lines that repeat their label and size, so that a torn, mixed or zeroed one is recognized."""


def record(label, size):
    head = f"{label}/{size} ".encode()
    assert len(head) < size
    return (head * (size // len(head) + 1))[:size - 1] + b"\n"


def label_of(data):
    """Returns None unless `data` is exactly one record."""
    label = data.partition(b"/")[0].decode("ascii", "replace")
    whole = data.startswith(f"{label}/{len(data)} ".encode()) and data.endswith(b"\n") and data == record(label, len(data))
    return label if whole else None


def excerpt(data):
    return f"{len(data)} bytes, {data.count(0)} of them zero: {data[:20]!r}"


def read_labels(calls, path):
    """Reads a file of records."""
    labels = []
    for line in calls.read_file(path).splitlines(keepends=True):
        if label := label_of(line):
            labels.append(label)
        else:
            calls.anomaly("a torn record", excerpt(line))
    return labels
