#!/usr/bin/env python3
"""This script runs one linter over the shell or Python files that are new since the commit BASE.

    check_scripts.py shellcheck|flake8|mypy

The exit code is 1 if the linter finds something or is not installed, and 77 if git's history is missing. The rules are in
.shellcheckrc, .flake8 and .mypy.ini at the top of the tree.
"""

import argparse
import os
import pathlib
import shutil
import subprocess
import sys

import history

BASE = "0e667dd"
OPTIONS = {
    "shellcheck": ["--format=gcc"],
    "flake8": ["--config=.flake8", "--jobs=1"],
    "mypy": ["--config-file=.mypy.ini", f"--cache-dir={os.devnull}", "--no-error-summary"],
}


def files_for(linter: str, base: str) -> list[str]:
    paths = history.new_files(base, history.is_shell if linter == "shellcheck" else history.is_python)
    return [path for path in paths if linter != "mypy" or not path.startswith("tests/")]


def by_import_root(paths: list[str]) -> list[list[str]]:
    """Scripts in different folders may have the same module name, which mypy refuses within one run."""
    batches: dict[pathlib.Path, list[str]] = {}
    for path in paths:
        root = next((folder for folder in pathlib.Path(path).parents if not (folder / "__init__.py").exists()), pathlib.Path())
        batches.setdefault(root, []).append(path)
    return list(batches.values())


def check(linter: str, base: str) -> int:
    """This checks the repository in the current directory and returns the exit code."""
    if not shutil.which(linter):
        print(f"check_scripts: {linter} is not installed; run packaging/install-build-deps.sh test")
        return 1
    try:
        paths = files_for(linter, base)
    except history.NoHistory:
        return history.skip(base)
    failed = False
    for batch in by_import_root(paths) if linter == "mypy" else [paths]:
        # Without file arguments, flake8 would check the whole tree.
        if batch:
            run = subprocess.run([linter, *OPTIONS[linter], "--", *batch], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                 text=True, errors="replace", check=False)
            print(run.stdout, end="")
            failed |= run.returncode != 0
    print(f"check_scripts: {linter}: {len(paths)} files are new since {base}, {'with findings' if failed else 'nothing found'}")
    return int(failed)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("linter", choices=OPTIONS)
    linter = parser.parse_args().linter
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    return check(linter, BASE)


if __name__ == "__main__":
    sys.exit(main())
