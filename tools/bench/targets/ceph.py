"""CephFS: a monitor, a manager, a metadata server, three OSDs in files, pools of three copies, ceph-fuse."""

import json
import uuid

from processes import run, succeeds, wait_until
from targets.target import Target

_SETTINGS = """\
[global]
fsid = {fsid}
mon host = [v2:{address}:3300,v1:{address}:6789]
public addr = {address}
auth cluster required = none
auth service required = none
auth client required = none
keyring = /dev/null
admin socket = /run/$name.$pid.asok
log file = {folder}/$name.log
mon data = {folder}/mon
mgr data = {folder}/mgr
mds data = {folder}/mds
osd data = {folder}/osd$id
# The copies are on OSDs of one machine, not on different machines.
osd crush chooseleaf type = 0
osd pool default size = 3
osd pool default pg autoscale mode = off
# Three of them share the memory of a small machine.
osd memory target = 1073741824
# Of each OSD's file, which takes up only what is in it.
bluestore block size = 8589934592
"""


class Ceph(Target):
    title = "Ceph"
    programs = ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-fuse", "ceph", "monmaptool")
    remedy = "apt-get install ceph-mon ceph-mgr ceph-osd ceph-mds ceph-fuse ceph-common"

    def start(self):
        fsid = str(uuid.uuid4())
        self._settings = self.folder / "ceph.conf"
        self._settings.write_text(_SETTINGS.format(fsid=fsid, address=self.address, folder=self.folder), encoding="ascii")
        for name in ("mon", "mgr", "mds", "osd0", "osd1", "osd2"):
            (self.folder / name).mkdir()
        monitors = self.folder / "monitors"
        run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", f"[v2:{self.address}:3300,v1:{self.address}:6789]", monitors)
        self._serve("ceph-mon", "a", "--mkfs", "--monmap", monitors)
        self._serve("ceph-mon", "a")
        wait_until("the monitor answers", lambda: succeeds("ceph", "-c", self._settings, "status"))
        self._serve("ceph-mgr", "a")
        for i in range(3):
            disk = str(uuid.uuid4())
            self._ceph("osd", "new", disk)
            self._serve("ceph-osd", str(i), "--mkfs", "--osd-uuid", disk)
            self._serve("ceph-osd", str(i))
        self._ceph("osd", "pool", "create", "names", "8")
        self._ceph("osd", "pool", "create", "contents", "16")
        self._ceph("fs", "new", "bench", "names", "contents")
        self._serve("ceph-mds", "a")
        wait_until("the metadata server is active", lambda: "up:active" in self._ceph("mds", "stat"), 120)
        wait_until("all copies are there", self._whole, 120)

    def _serve(self, program, name, *arguments):
        run(program, "-c", self._settings, "-i", name, *arguments)

    def _ceph(self, *arguments):
        return run("ceph", "-c", self._settings, *arguments)

    def _whole(self):
        groups = json.loads(self._ceph("status", "--format", "json").splitlines()[-1])["pgmap"]
        return [state["state_name"] for state in groups.get("pgs_by_state", [])] == ["active+clean"]

    def mount(self, point):
        self.run_on_client("ceph-fuse", "-c", self._settings, "--id", "admin", point)

    def forget(self):
        self._ceph("tell", "osd.*", "cache", "drop")
        self._ceph("tell", "mds.a", "cache", "drop")

    def version(self):
        return run("ceph-fuse", "--version").splitlines()[0]
