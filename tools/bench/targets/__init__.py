"""The systems that are compared, by the names that --only takes."""

from targets.ceph import Ceph
from targets.chordfs import Baseline, Cached, ChordFS, Coded, Plain, Relaxed, SixNodes
from targets.disk import Disk
from targets.glusterfs import Dispersed, GlusterFS
from targets.moosefs import MooseFS

TARGETS = {"chordfs": ChordFS, "glusterfs": GlusterFS, "moosefs": MooseFS, "ceph": Ceph, "chordfs-relaxed": Relaxed, "disk": Disk,
           "chordfs-6": SixNodes, "chordfs-coded": Coded, "glusterfs-dispersed": Dispersed, "chordfs-baseline": Baseline,
           "chordfs-plain": Plain, "chordfs-cached": Cached}
# Unless --only says otherwise.
USUAL = ("chordfs", "glusterfs", "moosefs", "ceph")
