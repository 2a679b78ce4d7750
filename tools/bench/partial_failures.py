#!/usr/bin/env python3
"""Measures a ring of three with a sick node, full links or busy disks. README.md has the method. It needs root, tc and cc."""

import argparse
import functools
import json
import os
import subprocess
import sys
from collections.abc import Callable

sys.dont_write_bytecode = True
from faults import full, sick  # noqa: E402

ROWS: dict[str, Callable[[], dict[str, object]]] = {
    **{fault: functools.partial(sick.measure, fault) for fault in sick.FAULTS},
    **{f"{side}-{megabits}mbit-{writers}": functools.partial(full.measure_link, side, megabits, writers)
       for side in ("mounts", "nodes") for megabits in (1, 10, 100) for writers in (1, 16)},
    **{f"fsync-{kibibytes}k": functools.partial(full.measure_fairness, kibibytes) for kibibytes in (4, 64)},
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"of {', '.join(ROWS)}; by default all")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if unknown := set(options.rows) - set(ROWS):
        parser.error(f"there is no row {', '.join(sorted(unknown))}")
    if options.inside:
        print(f"{options.rows[0]:<18} {json.dumps(ROWS[options.rows[0]]())}", flush=True)
        return 0
    if os.geteuid() != 0:
        parser.error("this needs root, for network namespaces")
    isolated = ("unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, __file__, "--inside")
    return max(subprocess.run((*isolated, row), check=False).returncode != 0 for row in options.rows or ROWS)


if __name__ == "__main__":
    sys.exit(main())
