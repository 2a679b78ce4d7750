"""Names made, changed and removed, by one process and by four."""

import os

from processes import at_once
from work.files import create


def names(stage):
    _names(stage, 1, "")


def names_by_4(stage):
    _names(stage, 4, "-by-4")


def _names(stage, processes, suffix):
    folders = [f"{stage.folder}/{i}" for i in range(processes)]
    for folder in folders:
        os.mkdir(folder)
    most = [stage.scaled(10_000 // processes)] * processes

    def timed(row, operation, counts):
        """operation(folder, number) for so many numbers in each process's folder; returns how many of them were done."""
        def work(i):
            return stage.repeat(lambda number: operation(folders[i], number), range(counts[i]), 3)
        with stage.timed(row + suffix) as timing:
            done = at_once(processes, work)
            timing.count = sum(done)
        return done

    made = timed("mkdir", lambda folder, number: os.mkdir(f"{folder}/d{number}"), most)
    timed("rmdir", lambda folder, number: os.rmdir(f"{folder}/d{number}"), made)
    made = timed("create", lambda folder, number: create(f"{folder}/f{number}"), most)
    renamed = timed("rename", lambda folder, number: os.rename(f"{folder}/f{number}", f"{folder}/g{number}"), made)
    timed("unlink", lambda folder, number: os.unlink(f"{folder}/g{number}"), renamed)
