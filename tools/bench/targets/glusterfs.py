"""GlusterFS: a volume of three bricks that replicate each other, everything by default."""

import pathlib

from processes import run, succeeds, wait_until
from targets.target import Target


class GlusterFS(Target):
    title = "GlusterFS"
    programs = ("glusterd", "gluster", "glusterfs", "mount.glusterfs")
    remedy = "apt-get install glusterfs-server"
    layout: tuple[str, ...] = ("replica", "3")

    def start(self):
        # Where it keeps its settings and logs: in this world, these are folders of the target's own.
        for place in (pathlib.Path("/var/lib/glusterd"), pathlib.Path("/var/log/glusterfs")):
            own = self.folder / place.name
            own.mkdir()
            place.mkdir(exist_ok=True)
            run("mount", "--bind", own, place)
        run("glusterd")
        wait_until("glusterd answers", lambda: succeeds("gluster", "--mode=script", "volume", "list"))
        bricks = [f"{self.address}:{self.folder}/brick{i}" for i in range(self.servers)]
        # Without "force" it takes no bricks on the disk of the system.
        run("gluster", "--mode=script", "volume", "create", "bench", *self.layout, *bricks, "force")
        run("gluster", "--mode=script", "volume", "start", "bench")

    def mount(self, point):
        self.run_on_client("mount", "-t", "glusterfs", f"{self.address}:/bench", point)

    def version(self):
        return run("glusterfs", "--version").splitlines()[0]


class Dispersed(GlusterFS):
    title = "GlusterFS 4+2"
    servers = 6
    layout = ("disperse", "6", "redundancy", "2")
