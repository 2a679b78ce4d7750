"""This module asks git which files are new and which have changed lately, so that all lints agree on both.

A file is new if its path did not exist in a base commit and most of its lines did not either. A file that was moved, or
split out of an old one, therefore stays old. Every function works on the repository in the current directory.
"""

import io
import os
import pathlib
import re
import subprocess
import tarfile
from collections.abc import Callable

SKIPPED = 77

# A language is a predicate over a file's path and text.
Language = Callable[[str, str], bool]

# Unrelated files share these lines, so a short new file would look old if they counted.
BOILERPLATE = re.compile(r"#include|#!|# shellcheck |import |from \S+ import |if __name__ |set -\w+( pipefail)?$|(source|\.) ")


class NoHistory(Exception):
    """Git cannot answer, for example in a shallow clone or an unpacked source archive."""


def is_cpp(path: str, _text: str) -> bool:
    return path.endswith((".h", ".cc"))


def is_shell(path: str, text: str) -> bool:
    return path.endswith((".sh", ".bash")) or bool(re.match(r"#!.*[/ ](ba|da)?sh\b", text))


def is_python(path: str, text: str) -> bool:
    return path.endswith(".py") or bool(re.match(r"#!.*[/ ]python", text))


def text_of(path: str) -> str:
    return pathlib.Path(path).read_text(encoding="utf-8", errors="replace")


def git(*arguments: str) -> bytes:
    try:
        return subprocess.run(["git", "-c", "safe.directory=*", *arguments], capture_output=True, check=True).stdout
    except (FileNotFoundError, subprocess.CalledProcessError) as error:
        raise NoHistory(f"git {arguments[0]} failed") from error


def git_paths(command: str, *arguments: str) -> list[str]:
    """The result holds each path that the git command lists once, unless the file has been deleted since."""
    names = (os.fsdecode(name) for name in git(command, "-z", *arguments).split(b"\0"))
    return [name for name in dict.fromkeys(names) if os.path.isfile(name)]


def distinctive_lines(text: str) -> list[str]:
    stripped = (line.strip() for line in text.split("\n"))
    return [line for line in stripped if len(line) > 12 and not BOILERPLATE.match(line)]


def is_mostly_old(text: str, old_lines: set[str]) -> bool:
    lines = distinctive_lines(text)
    return bool(lines) and 2 * sum(line in old_lines for line in lines) >= len(lines)


def files_at(commit: str) -> dict[str, str]:
    """The result maps each path of the commit to the file's text."""
    with tarfile.open(fileobj=io.BytesIO(git("archive", commit))) as archive:
        return {member.name: content.read().decode(errors="replace")
                for member in archive if member.isfile() and (content := archive.extractfile(member))}


def new_files(base: str, language: Language) -> list[str]:
    """The result lists the files of the language that are new since `base`, whether git tracks them yet or not."""
    old = files_at(base)
    old_lines = {line for path, text in old.items() if language(path, text) for line in distinctive_lines(text)}
    added = {path: text_of(path) for path in git_paths("ls-files", "-co", "--exclude-standard") if path not in old}
    return sorted(path for path, text in added.items() if language(path, text) and not is_mostly_old(text, old_lines))


def recently_changed(commits: int) -> list[str]:
    """The result lists what the working tree and the last commits have changed, with the latest change first."""
    uncommitted = git_paths("diff", "--name-only", "HEAD") + git_paths("ls-files", "-o", "--exclude-standard")
    committed = git_paths("log", f"-{commits}", "--name-only", "--format=", "--diff-merges=first-parent")
    return list(dict.fromkeys(sorted(uncommitted, key=os.path.getmtime, reverse=True) + committed))


def skip(base: str) -> int:
    """This prints the line that the test report takes as the reason for a skip, and returns the exit code for one."""
    print(f"skipped: without git's history back to {base} it is not known which files are new "
          "(a shallow clone gets it with: git fetch --unshallow)")
    return SKIPPED
