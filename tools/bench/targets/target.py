"""What every target has."""

import os
import shutil

from processes import run


class Target:
    """One system with its servers on this machine, each with a folder of its own.

    It lives inside a world (world.py), and needs to stop nothing: the world's end does that.
    """
    title = ""
    programs = ()  # that it needs
    remedy = ""  # how to get them
    servers = 3  # that store data

    def __init__(self, folder, address, on_client):
        """`on_client`: the words that make a command run in the network of the mounts."""
        self.folder, self.address, self._on_client = folder, address, on_client

    def run_on_client(self, *command):
        return run(*self._on_client, *command)

    @classmethod
    def missing(cls):
        """The programs that are not installed."""
        return [program for program in cls.programs if not shutil.which(program)]

    def start(self):
        """Starts the servers, and returns when they would take a mount."""
        raise NotImplementedError

    def mount(self, point):
        raise NotImplementedError

    def write_back(self, point):
        """Returns when the mount has sent its changes. The kernel does not pass syncfs(2) on to FUSE, so this syncs the root."""
        root = os.open(point, os.O_RDONLY)
        try:
            os.fsync(root)
        finally:
            os.close(root)

    def counters(self):
        """Returns the values of report.COUNTERS that only this system has."""
        return {}

    def forget(self):
        """Empties what caches the servers have of their own, if they can do that."""

    def version(self):
        raise NotImplementedError
