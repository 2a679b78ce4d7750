#!/usr/bin/env python3
"""clang-tidy-22, with the rules of .clang-tidy, over each C++ file that is new since the commit BASE.

    check_tidy.py [--recent] BUILD      BUILD: this tree, built; exit 1 if anything is found, 77 without git's history

With --recent it checks only the files that have changed lately, and only as many as fit into RECENT_SECONDS.
history.py decides which files are new.
"""

import argparse
import concurrent.futures
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import history
from compile_flags import flags_of
from history import text_of

BASE = "d29bb0b"
RECENT_COMMITS = 10
RECENT_SECONDS = 120
# These estimates of CPU time stand in for a clock, so that a slow machine checks the same files as a fast one.
SECONDS_PER_UNIT = 15
SECONDS_PER_KIB = 0.4
PRECOMPILED = "tools/cmake/precompiled.h"
# In a line that begins a definition: constants, a type, or a function.
PRIVATE_NAME = r"(?<= )k[A-Z]\w*(?= =|\{|\(|\[)|(?:(?<=class )|(?<=struct ))\w+|(?<=[\w>&*] )[a-z]\w*(?=\()"


@functools.cache
def private_names(text):
    """What a source defines for itself alone: two sources that share one cannot be compiled as one."""
    inside = re.findall(r"^namespace \{$(.*?)^\}  // namespace$", text, flags=re.M | re.S)
    # An indented line defines a constant only if it continues a list. Otherwise it assigns to a threshold.
    lines = (line for part in inside for line in re.findall(r"^[a-zA-Z].*|(?<=,\n) +k\w+ = .*", part, flags=re.M))
    names = {name for line in lines for name in re.findall(PRIVATE_NAME, line) if not name.isupper()}
    return names | set(re.findall(r"^int (main)\(", text, flags=re.M))


def is_constant(name):
    return re.match("k[A-Z]", name)


def unit_of(paths):
    """These files as one. Their headers come first, so that each source's constants can get names of their own."""
    includes = (line for path in paths for line in re.findall(r"^#include .*", text_of(path), flags=re.M))
    lines = [f'#include "{PRECOMPILED}"', *dict.fromkeys(includes)]
    for number, path in enumerate(paths):
        constants = sorted(filter(is_constant, private_names(text_of(path))))
        lines += [*(f"#define {name} {name}{number}" for name in constants), f'#include "{path}"',
                  *(f"#undef {name}" for name in constants)]
    return "".join(f"{line}  // NOLINT\n" for line in lines)


def groups(paths):
    """As few as can be, of files that do not get into each other's way."""
    made = []
    for path in paths:
        names = {name for name in private_names(text_of(path)) if not is_constant(name)}
        fitting = next((group for group in made if not names & group[1]), None)
        if not fitting:
            made.append(fitting := ([], set()))
        fitting[0].append(path)
        fitting[1].update(names)
    return [files for files, _ in made]


def units(paths):
    """This divides the files into translation units. The three sides use the same names for different things."""
    sides = {}
    for path in sorted(paths):
        sides.setdefault((path.startswith("tests/"), path.startswith(("proto/", "daemon/"))), []).append(path)
    return [group for side in sides.values() for group in groups(side)]


def estimated_seconds(unit):
    return SECONDS_PER_UNIT + SECONDS_PER_KIB * sum(map(os.path.getsize, unit)) / 1024


def within_budget(paths):
    """This takes files in the given order as long as they fit. It always takes the first, however large that is."""
    taken = paths[:1]
    for path in paths[1:]:
        if sum(map(estimated_seconds, units([*taken, path]))) <= RECENT_SECONDS:
            taken.append(path)
    return taken


def run_on(paths, command, flags):
    """This runs a tool on the files as one unit, because the headers cost far more than the files do."""
    with tempfile.TemporaryDirectory() as folder:
        unit = pathlib.Path(folder, "unit.cc")
        unit.write_text(unit_of(paths), encoding="utf-8")
        return subprocess.run([*command, unit, *flags, "-ferror-limit=0"],
                              capture_output=True, text=True, errors="replace", check=False)


def split(paths, errors):
    """This separates the files that the compiler's errors name from the others, or halves the list if that fails."""
    apart = [path for path in paths if re.search(rf"{re.escape(path)}:[\d:]+ error", errors)]
    if not 0 < len(apart) < len(paths):
        apart = paths[len(paths) // 2:]
    return [path for path in paths if path not in apart], apart


def compiling_parts(paths, flags):
    """This splits the files until each part compiles. The compiler finds that out much faster than clang-tidy does."""
    if len(paths) > 1 and (errors := run_on(paths, ["clang++-22", "-fsyntax-only", "-w"], flags).stderr):
        return [part for half in split(paths, errors) for part in compiling_parts(half, flags)]
    return [paths]


def tidy(paths, flags):
    seen = "/(" + "|".join(map(re.escape, paths)) + ")$"
    run = run_on(paths, ["clang-tidy-22", "--quiet", f"--config-file={pathlib.Path('.clang-tidy').resolve()}",
                         f"--header-filter={seen}"], ["--", *flags])
    if run.stdout or run.returncode == 0:
        return run.stdout
    return f"{run.stderr}clang-tidy-22 ended with code {run.returncode}\n"


def check(paths, flags):
    """This returns what clang-tidy finds in the files. They are parsed again only if they do not compile as one."""
    found = tidy(paths, flags)
    errors = "\n".join(re.findall(r"^.* error: .*\[clang-diagnostic-.*", found, flags=re.M))
    # A header that is missing, such as one that the build has not generated yet, would be missing in every part too.
    if len(paths) == 1 or not errors or "file not found" in errors:
        return found
    print(f"check_tidy: {len(paths)} files are split, because they do not compile as one: {errors.splitlines()[0]}")
    return "".join(tidy(part, flags) for half in split(paths, errors) for part in compiling_parts(half, flags))


def main(build, recent):
    """This checks the repository in the current directory and returns the exit code."""
    if not shutil.which("clang-tidy-22"):
        print("check_tidy: clang-tidy-22 is not installed; run packaging/install-build-deps.sh test")
        return 1
    try:
        # Headers too, for one may be included by old files only.
        paths = new = history.new_files(BASE, history.is_cpp)
        if recent:
            changed = [path for path in history.recently_changed(RECENT_COMMITS) if path in new]
            paths = within_budget(changed)
            print(f"check_tidy: {len(changed)} new files have changed lately; {len(changed) - len(paths)} of them and "
                  f"{len(new) - len(changed)} others are left to the deep tier (lint_tidy_all)")
    except history.NoHistory:
        return history.skip(BASE)
    flags = flags_of([entry["command"] for entry in json.loads(text_of(f"{build}/compile_commands.json"))])
    # The largest units start first, so that the small ones even out the load at the end. The entry for recent files
    # reserves only one processor in ctest.
    parts = sorted(units(paths), key=estimated_seconds, reverse=True)
    with concurrent.futures.ThreadPoolExecutor(1 if recent else len(os.sched_getaffinity(0))) as pool:
        found = "".join(pool.map(lambda part: check(part, flags), parts))
    print(found, end="")
    print(f"check_tidy: checked {len(paths)} of the {len(new)} files that are new since {BASE}, "
          f"{'with findings' if found else 'nothing found'}")
    return 1 if found else 0


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--recent", action="store_true")
    parser.add_argument("build", type=os.path.abspath)
    arguments = parser.parse_args()
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    sys.exit(main(arguments.build, arguments.recent))
