"""The disk itself, for comparison: a folder on it, without servers and copies."""

import platform

from processes import run
from targets.target import Target


class Disk(Target):
    title = "the disk itself"
    servers = 0

    def start(self):
        (self.folder / "data").mkdir()

    def mount(self, point):
        run("mount", "--bind", self.folder / "data", point)

    def write_back(self, point):
        run("sync", "--file-system", point)

    def version(self):
        return f"{run('stat', '-f', '-c', '%T', self.folder)}, Linux {platform.release()}"
