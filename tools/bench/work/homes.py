"""Processes create files, each in a top-level directory of its own, as users do in their homes."""

import itertools
import shutil

from processes import at_once
from stage import Stage
from work.files import create

# A system may grant a directory's lease only after a few changes. That is not what is measured.
_WARM_UP_FILES = 3


def _create(stage: Stage, row: str, processes: int) -> None:
    # Beside the stage's folder, because a system may place a directory on the server of its parent.
    folders = [stage.folder.with_name(f"{stage.folder.name}-{processes}-{i}") for i in range(processes)]
    for folder in folders:
        folder.mkdir()
        for number in range(_WARM_UP_FILES):
            create(folder / f"first{number}")

    def fill(i: int) -> int:
        return int(stage.repeat(lambda number: create(f"{folders[i]}/{number}"), itertools.count(), 3))

    with stage.timed(row) as timing:
        timing.count = sum(at_once(processes, fill))
    for folder in folders:
        shutil.rmtree(folder)


def homes(stage: Stage) -> None:
    _create(stage, "home-create", 1)


def homes_by_16(stage: Stage) -> None:
    _create(stage, "home-create-by-16", 16)
