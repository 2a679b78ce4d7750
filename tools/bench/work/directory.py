"""One directory with very many names."""

import itertools
import os
import random

from work.files import create


def directory(stage):
    with stage.timed("dir-create") as timing:
        timing.count = made = stage.repeat(lambda i: create(f"{stage.folder}/{i}"), range(stage.scaled(50_000)), 10)
    for _ in stage.passes("dir-list"):
        stage.cold()
        with stage.timed("dir-list") as timing:
            timing.count = len(os.listdir(stage.folder))
        if timing.count != made:
            raise RuntimeError(f"{made} names were made, {timing.count} are listed")

    def look(name, there):
        if os.path.exists(f"{stage.folder}/{name}") != there:
            raise RuntimeError(f"{name} is {'not ' if there else ''}there")

    chance = random.Random(1)
    for _ in stage.passes("dir-find"):
        stage.cold()
        with stage.timed("dir-find") as timing:
            timing.count = stage.repeat(lambda i: look(i, there=True), chance.sample(range(made), min(made, 3000)), 3)
    with stage.timed("dir-miss") as timing:
        timing.count = stage.repeat(lambda i: look(f"{chance.randrange(made)}.not{i}", there=False), itertools.count(), 3)
