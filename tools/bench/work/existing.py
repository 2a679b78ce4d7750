"""Work in a tree of source files that was there before the mount: each row begins with a fresh mount and cold caches."""

import os
import pathlib
import shutil
from collections.abc import Callable

from processes import at_once, run
from stage import Stage
from work.files import create
from work.trees import GIT, plant

_OBJECT_BYTES = 30_000


def _commit(source: pathlib.Path, branch: str) -> None:
    run(*GIT, "-C", source, "checkout", "-q", "-b", branch)
    run(*GIT, "-C", source, "add", ".")
    run(*GIT, "-C", source, "commit", "-q", "-m", branch)


def _edit_all(source: pathlib.Path, names: list[pathlib.Path]) -> None:
    for name in names:
        with open(source / name, "a", encoding="ascii") as file:
            file.write("one more line\n")


def existing(stage: Stage) -> None:
    source, tree, count = stage.memory / "existing", stage.folder / "tree", stage.scaled(1000)
    plant(source, count)
    names = sorted(path.relative_to(source) for path in source.rglob("*.txt"))
    run("git", "init", "-q", source)
    _commit(source, "first")
    _edit_all(source, names)
    _commit(source, "second")
    _edit_all(source, names)
    run(*GIT, "clone", "-q", "--no-local", "--branch", "first", source, tree)

    def command(row: str, items: int, *words: str | pathlib.Path) -> None:
        stage.cold()
        with stage.timed(row) as timing:
            run(*words)
            timing.count = items

    def beside_each_file(row: str, suffix: str, make: Callable[[pathlib.Path], object]) -> int:
        stage.cold()
        with stage.timed(row) as timing:
            timing.count = stage.repeat(make, [(tree / name).with_suffix(suffix) for name in names], 15)
        return int(timing.count)

    command("old-checkout", count, *GIT, "-C", tree, "checkout", "-q", "second")
    shutil.rmtree(tree / ".git")
    command("old-rsync", count, "rsync", "-a", "--exclude=.git", f"{source}/", tree)
    command("old-grep", count, "grep", "-r", "-c", "one more", tree)
    run("diff", "-r", "--exclude=.git", source, tree)
    contents = os.urandom(_OBJECT_BYTES)
    items = count + beside_each_file("old-create-30k", ".o", lambda path: create(path, contents))
    items += beside_each_file("old-mkdir", ".d", os.mkdir)
    command("old-chmod", items, "chmod", "-R", "g+w", tree)
    command("old-rm", items, "rm", "-rf", tree)


def shared(stage: Stage) -> None:
    stage.cold()
    folders = stage.folders(2)

    def fill(mount: int) -> int:
        return int(stage.repeat(create, [folders[mount] / f"{mount}-{i}" for i in range(stage.scaled(1000))], 5))

    with stage.timed("shared-create") as timing:
        timing.count = sum(at_once(len(folders), fill))
