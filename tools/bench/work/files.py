"""Many small files in a hundred directories."""

import os

from processes import run


def create(path, contents=b""):
    with open(path, "xb", buffering=0) as file:
        if contents:
            file.write(contents)


def read(path):
    with open(path, "rb", buffering=0) as file:
        return file.read()


def files(stage):
    contents = os.urandom(4096)
    folders = [f"{stage.folder}/{i}" for i in range(100)]
    for folder in folders:
        os.mkdir(folder)
    paths = [f"{folder}/{i}" for folder in folders for i in range(stage.scaled(100))]
    with stage.timed("create-4k") as timing:
        timing.count = stage.repeat(lambda path: create(path, contents), paths, 10)
    del paths[timing.count:]
    for row, look in (("stat-cold", os.stat), ("read-cold", read)):
        for _ in stage.passes(row):
            stage.cold()
            with stage.timed(row) as timing:
                timing.count = stage.repeat(look, paths, 5)
    for _ in stage.passes("ls-lR"):
        stage.cold()
        with stage.timed("ls-lR") as timing:
            run("ls", "-lR", stage.folder)
            timing.count = len(paths)
    with stage.timed("rm-rf") as timing:
        run("rm", "-rf", *folders)
        timing.count = len(paths)
