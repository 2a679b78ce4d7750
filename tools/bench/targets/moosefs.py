"""MooseFS: a master, three chunkservers, three copies (goal 3), no trash; else everything by default."""

import shutil

from processes import run, wait_until
from targets.target import Target

_MASTER = """\
WORKING_USER = root
WORKING_GROUP = root
DATA_PATH = {folder}/master
EXPORTS_FILENAME = {folder}/exports.cfg
"""
_CHUNKSERVER = """\
WORKING_USER = root
WORKING_GROUP = root
DATA_PATH = {folder}/server{i}
HDD_CONF_FILENAME = {folder}/disks{i}.cfg
HDD_LEAVE_SPACE_DEFAULT = 1GiB
MASTER_HOST = {address}
CSSERV_LISTEN_PORT = 950{i}
"""


class MooseFS(Target):
    title = "MooseFS"
    programs = ("mfsmaster", "mfschunkserver", "mfsmount", "mfscli", "mfssetgoal", "mfssettrashtime")
    remedy = "apt-get install moosefs-master moosefs-chunkserver moosefs-client moosefs-cli"

    def start(self):
        (self.folder / "master").mkdir()
        shutil.copy("/var/lib/mfs/metadata.mfs.empty", self.folder / "master/metadata.mfs")
        self._write("exports.cfg", "* / rw,alldirs,admin,maproot=0:0\n")
        run("mfsmaster", "-c", self._write("master.cfg", _MASTER.format(folder=self.folder)), "start")
        for i in range(3):
            for name in ("server", "disk"):
                (self.folder / f"{name}{i}").mkdir()
            self._write(f"disks{i}.cfg", f"{self.folder}/disk{i}\n")
            settings = _CHUNKSERVER.format(folder=self.folder, address=self.address, i=i)
            run("mfschunkserver", "-c", self._write(f"server{i}.cfg", settings), "start")
        # Before they have registered, the master has nowhere to put a file.
        wait_until("three chunkservers are registered", lambda: self._chunkservers() == 3)

    def _write(self, name, text):
        (self.folder / name).write_text(text, encoding="ascii")
        return self.folder / name

    def _chunkservers(self):
        lines = run("mfscli", "-H", self.address, "-SCS", "-ns", "|").splitlines()
        return sum(line.startswith("chunk servers:|") for line in lines)

    def mount(self, point):
        self.run_on_client("mfsmount", "-H", self.address, point)
        self.run_on_client("mfssetgoal", "3", point)
        self.run_on_client("mfssettrashtime", "0", point)  # Else deleted files would fill the disk for a day.

    def version(self):
        return run("mfsmaster", "-v").splitlines()[0]
