"""Two epochs of a training job: each reads every file of a data set once, in random order."""

import os
import random

from stage import Stage
from work.files import create, read

# Together 600 MB, over twice the default memory cache of each target's mount.
_FILES = 6000
_FILE_BYTES = 100_000
_FILES_PER_FOLDER = 100


def training(stage: Stage) -> None:
    paths = [stage.folder / str(i // _FILES_PER_FOLDER) / f"{i}.jpg" for i in range(stage.scaled(_FILES))]
    for path in paths[::_FILES_PER_FOLDER]:
        path.parent.mkdir()
    for path in paths:
        create(path, os.urandom(_FILE_BYTES))
    chance = random.Random(1)

    def epoch(row: str) -> None:
        chance.shuffle(paths)
        with stage.timed(row) as timing:
            size = sum(len(read(path)) for path in paths)
            timing.count = size / 1e6
        if size != len(paths) * _FILE_BYTES:
            raise RuntimeError(f"{len(paths) * _FILE_BYTES} bytes were written, but {size} were read")

    stage.cold()
    # A data loader lists its files first, which makes a mount prefetch.
    for folder in stage.folder.iterdir():
        os.listdir(folder)
    epoch("shuffled-read")
    # A real data set does not fit into the page cache either.
    stage.drop_page_cache()
    epoch("shuffled-reread")
