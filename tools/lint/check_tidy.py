#!/usr/bin/env python3
"""clang-tidy-19, with the rules of .clang-tidy, over each C++ file that is new since the commit BASE.

    check_tidy.py BUILD      BUILD: this tree, built; exit 1 if anything is found, 77 if new files cannot be told from old

A file that was split out of an old one, or moved, is old: half of its lines or more were in some file of BASE.
"""

import concurrent.futures
import io
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tarfile

BASE = "d29bb0b"
SKIPPED = 77
PRECOMPILED = "tools/cmake/precompiled.h"
SOURCES = (".h", ".cc")
# In a line that begins a definition: constants, a type, or a function.
PRIVATE_NAME = r"(?<= )k[A-Z]\w*(?= =|\{|\(|\[)|(?:(?<=class )|(?<=struct ))\w+|(?<=[\w>&*] )[a-z]\w*(?=\()"


def telling_lines(text):
    """Lines by which a file is recognised: neither includes nor what any file has, as a bracket."""
    lines = (line.strip() for line in text.split("\n"))
    return [line for line in lines if len(line) > 12 and not line.startswith("#include")]


def is_old(text, old_lines):
    lines = telling_lines(text)
    return 2 * sum(line in old_lines for line in lines) >= max(len(lines), 1)


def git(*arguments):
    """What git says, or None if it fails."""
    run = subprocess.run(["git", "-c", "safe.directory=*", *arguments], capture_output=True, check=False)
    return run.stdout if run.returncode == 0 else None


def new_files():
    """Paths, or None if that cannot be told."""
    listed, archive = git("ls-files", "-z", "-co", "--exclude-standard"), git("archive", BASE)
    if listed is None or archive is None:
        return None
    old_paths, old_lines = set(), set()
    with tarfile.open(fileobj=io.BytesIO(archive)) as tree:
        for member in tree:
            if member.isfile() and member.name.endswith(SOURCES):
                old_paths.add(member.name)
                old_lines.update(telling_lines(tree.extractfile(member).read().decode(errors="replace")))
    paths = sorted(path for path in listed.decode().split("\0") if path.endswith(SOURCES) and os.path.isfile(path))
    return [path for path in paths if path not in old_paths
            and not is_old(text_of(path), old_lines)]


def flags_of(build):
    """What the build defines, and where it looks for headers, whichever target needs it."""
    flags = {}
    for entry in json.loads(pathlib.Path(build, "compile_commands.json").read_text(encoding="utf-8")):
        words = shlex.split(entry["command"])
        for word, after in zip(words, words[1:] + [""]):
            if word == "-isystem":
                flags[(word, after)] = None
            elif re.match(r"-(D|I|std=)", word):
                flags[(word,)] = None
    return [word for words in flags for word in words]


def private_names(text):
    """What a source defines for itself alone: two sources that share one cannot be compiled as one."""
    inside = re.findall(r"^namespace \{$(.*?)^\}  // namespace$", text, flags=re.M | re.S)
    lines = (line for part in inside for line in part.split("\n") if re.match(r"[a-zA-Z]| +k\w+ = ", line))
    return {name for line in lines for name in re.findall(PRIVATE_NAME, line) if not name.isupper()}


def is_constant(name):
    return re.match("k[A-Z]", name)


def text_of(path):
    return pathlib.Path(path).read_text(encoding="utf-8", errors="replace")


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


def check(build, paths, flags):
    """What clang-tidy finds in these files. They are compiled as one, because the headers cost far more than they do."""
    unit = pathlib.Path(build, "tidy", re.sub(r"\W", "_", paths[0]) + f"_{len(paths)}.cc")
    unit.parent.mkdir(exist_ok=True)
    unit.write_text(unit_of(paths), encoding="utf-8")
    if len(paths) > 1 and (errors := subprocess.run(["clang++-19", "-fsyntax-only", "-w", "-ferror-limit=0", *flags, unit],
                                                    capture_output=True, text=True, check=False).stderr):
        # Two of the files use one name for different things, so they cannot be compiled as one.
        apart = [path for path in paths if re.search(rf"{re.escape(path)}:[\d:]+ error", errors)]
        if not 0 < len(apart) < len(paths):
            apart = paths[len(paths) // 2:]
        return check(build, [path for path in paths if path not in apart], flags) + check(build, apart, flags)
    seen = "/(" + "|".join(re.escape(path) for path in paths if path) + ")$"
    run = subprocess.run(["clang-tidy-19", "--quiet", f"--config-file={pathlib.Path('.clang-tidy').resolve()}",
                          f"--header-filter={seen}", unit, "--", *flags],
                         stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, check=False)
    return run.stdout if run.stdout or run.returncode == 0 else run.stderr


def main(build):
    build = pathlib.Path(build).resolve()
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    paths = new_files()
    if paths is None:
        print(f"check_tidy: skipped: without git's history back to {BASE} it is not known which files are new "
              "(a shallow clone gets it by: git fetch --unshallow)")
        return SKIPPED
    flags = flags_of(build)
    # Headers too, for one may be included by old files only. The three sides use the same names for different things.
    jobs = os.cpu_count() or 1
    sides = {}
    for path in paths:
        sides.setdefault((path.startswith("tests/"), path.startswith(("proto/", "daemon/"))), []).append(path)
    parts = [group for side in sides.values() for group in groups(side)]
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        found = "".join(pool.map(lambda part: check(build, part, flags), parts))
    print(found, end="")
    print(f"check_tidy: {len(paths)} files are new since {BASE}, {'with findings' if found else 'nothing found'}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1] if len(sys.argv) > 1 else "build"))
