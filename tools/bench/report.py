"""From single figures to a table in Markdown and to JSON."""

import dataclasses
import statistics

from rows import ROWS

# What is counted during each row, by its name in JSON, and the heading of its table.
COUNTERS = {
    "link_bytes": "bytes on the mounts' link",
    "flushes": "flushes of one server's disk",
    "requests": "requests of the mounts",
    "block_reads": "block reads of the mounts",
    "log_entries": "log entries",
    "mount_loop_us": "CPU time of the mounts' event loops, µs",
    "node_loop_us": "CPU time of the nodes' event loops, µs",
}


@dataclasses.dataclass(frozen=True)
class Figure:
    """What one round gave for one row of one target."""
    target: str
    row: str
    value: float  # in the row's unit
    cpu: float | None  # seconds of all the target's processes, for one operation (file, megabyte); None: not measured
    disturbed: bool = False  # Programs outside the benchmark used more than a tenth of a core meanwhile.
    least_share: float | None = None  # The slowest mount's operations, as a part of the fastest one's.
    wrong: str = ""  # What the files lacked afterwards.
    counts: dict[str, float] = dataclasses.field(default_factory=dict)  # of COUNTERS, for one operation


def printable(text):
    """In one line of a terminal or a table, whatever a program has printed."""
    shown = "".join(letter if letter.isprintable() else " " for letter in text)
    return " ".join(shown.split()).replace("|", "\\|")


def number(value):
    """Three digits that matter; all of them before the point."""
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.{2 if value < 1 else 1}f}" if value >= 0.1 else f"{value:.2g}"


def _telling(figures):
    """The undisturbed ones, if there are any."""
    return [figure for figure in figures if not figure.disturbed] or figures


def cell(values, mark=""):
    """The median; the lowest and the highest, if there are several."""
    if not values:
        return "–"
    middle = number(statistics.median(values)) + mark
    return middle if len(values) == 1 else f"{middle} ({number(min(values))}–{number(max(values))})"


def _counts(figures, name):
    """Counts prefer undisturbed rounds too, because load changes the size of batches."""
    return [figure.counts[name] for figure in _telling(figures) if name in figure.counts]


def _table(titles, head, cells):
    """`cells`: the first column's text, then one for each target."""
    lines = [f"| {' | '.join([head, *titles.values()])} |", "|---" * (len(titles) + 1) + "|"]
    return lines + [f"| {' | '.join(line)} |" for line in cells]


def markdown(figures, titles):
    """`titles`: of each target by its name, in the order of their columns."""
    speeds, costs, fairness, losses, marked = [], [], [], [], False
    counts = {name: [] for name in COUNTERS}
    for row in ROWS:
        columns = [_telling([f for f in figures if (f.target, f.row) == (name, row.name)]) for name in titles]
        if not any(columns):
            continue
        marks = [" †" if any(f.disturbed for f in column) else "" for column in columns]
        marked = marked or any(marks)
        for i, name in enumerate(titles):
            if wrong := next((f.wrong for f in figures if (f.target, f.row) == (name, row.name) and f.wrong), ""):
                marks[i] += " ‡"
                losses.append(f"‡ {titles[name]}, {row.text}: {wrong}.")
        shares = [[f.least_share for f in column if f.least_share is not None] for column in columns]
        if any(shares):
            fairness.append([row.text, *map(cell, shares)])
        speeds.append([f"{row.text}, {row.unit}",
                       *(cell([f.value for f in column], mark) for column, mark in zip(columns, marks))])
        used = [[f.cpu * 1e6 for f in column if f.cpu is not None] for column in columns]
        if any(used):
            costs.append([f"{row.text}, per {row.counted}", *map(cell, used)])
        for name, table in counts.items():
            if any(counted := [_counts(column, name) for column in columns]):
                table.append([f"{row.text}, per {row.counted}", *map(cell, counted)])
    lines = _table(titles, "speed", speeds)
    if marked:
        lines += ["", "†: other programs used more than a tenth of a core meanwhile, in every round."]
    for loss in losses:
        lines += ["", loss]
    if fairness:
        lines += ["", *_table(titles, "slowest mount / fastest mount", fairness)]
    if costs:
        lines += ["", *_table(titles, "CPU time of all its processes, µs", costs)]
    for name, table in counts.items():
        if table:
            lines += ["", *_table(titles, COUNTERS[name], table)]
    return "\n".join(lines)


def as_json(figures, failures, machine, versions):
    """`machine`: facts that all figures share; `versions`: of each target that has run, by its name."""
    rows = []
    for row in ROWS:
        targets = {}
        for name in versions:
            mine = [f for f in figures if (f.target, f.row) == (name, row.name)]
            if mine:
                rounds = [{"value": f.value, "cpu_seconds": f.cpu, "disturbed": f.disturbed, "least_share": f.least_share,
                           "wrong": f.wrong, "counts": f.counts} for f in mine]
                counts = {counter: statistics.median(values) for counter in COUNTERS if (values := _counts(mine, counter))}
                targets[name] = {"median": statistics.median(f.value for f in _telling(mine)), "counts": counts, "rounds": rounds}
        if targets:
            rows.append({"row": row.name, "text": row.text, "unit": row.unit, "targets": targets})
    return {"machine": machine, "versions": versions, "rows": rows, "failures": failures}
