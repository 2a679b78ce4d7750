"""volumes.py MOUNT [STEP...]: see volumes.sh."""

import errno
import json
import os
import pathlib
import shutil
import subprocess
import sys
import time

from driver import BIN, MIB, Role, capability, chordfs, fails_with, issue_keys, refused, run_steps, wait_until

TOP = pathlib.Path(sys.argv[1])
VOLUMES = TOP / "k8s"
HOST = pathlib.Path("host").absolute()
VIA = dict(zip("abc", os.environ["RINGS"].split()))
READER, WRITER = "MULTI_NODE_READER_ONLY", "MULTI_NODE_MULTI_WRITER"
controller = node = None


def enter(ring):
    os.environ.update(CHORDFS_VIA=VIA[ring], CHORDFS_KEYS=os.path.abspath(f"keys-{ring}"))


def point_driver_at(ring):
    global controller, node
    for role in filter(None, (controller, node)):
        role.stop()
    for secret in ("chordfs-controller", "chordfs-node"):
        shutil.rmtree(secret, ignore_errors=True)
    enter(ring)
    issue_keys()
    controller = Role("controller", "--directory", "/k8s", socket="controller.sock")
    node = Role("node", "--state", HOST / "state", "--node-id", "worker", socket="node.sock")
    node.wait_for_line("connected to the mounter")


def create(name, size=MIB, capabilities=(capability(),), **more):
    return controller("CreateVolume", name=name, capacity_range={"required_bytes": size},
                      volume_capabilities=list(capabilities), **more).volume


def snapshot(name, volume_id, **more):
    return controller("CreateSnapshot", name=name, source_volume_id=volume_id, **more).snapshot


def listed(**request):
    return [entry.snapshot for entry in controller("ListSnapshots", **request).entries]


def expand(volume_id, size):
    controller("ControllerExpandVolume", volume_id=volume_id, capacity_range={"required_bytes": size})


def publish(volume_id, access=capability(), **more):
    node("NodePublishVolume", volume_id=volume_id, target_path=str(HOST / "pod"), volume_capability=access, **more)
    return HOST / "pod"


def unpublish():
    node("NodeUnpublishVolume", volume_id="/any", target_path=str(HOST / "pod"))


def condition():
    return node("NodeGetVolumeStats", volume_id="/any", volume_path=str(HOST / "pod")).volume_condition


def read_in_pod(volume_id, name):
    text = (publish(volume_id) / name).read_text()
    unpublish()
    return text


def metadata(kind, name, namespace="shop"):
    return {f"csi.storage.k8s.io/{kind}/name": name, f"csi.storage.k8s.io/{kind}/namespace": namespace}


def a_deleted_volume_refuses_writes():
    def refuses_changes():
        for change in (lambda: file.write(b"after"), (pod / "new").touch, (pod / "new").mkdir, lambda: file.truncate(0),
                       lambda: open(f"/proc/self/fd/{file.fileno()}", "wb"), lambda: os.fchmod(file.fileno(), 0),
                       lambda: os.setxattr(file.fileno(), "user.late", b"")):
            with fails_with(errno.EROFS):
                change()

    volume = create("doomed").volume_id
    pod = publish(volume)
    (pod / "data/base").mkdir(parents=True)
    # The mode of a sealed directory means nothing under another name.
    (pod / "data").chmod(0o5500)
    # The snapshot keeps the emptied directory.
    snapshot("last", volume)
    time.sleep(1.5)  # The mount forgets the earlier mode.
    with open(pod / "data/base/table", "wb", 0) as file:
        file.write(b"before")
        os.fsync(file.fileno())
        assert not condition().abnormal
        controller("DeleteVolume", volume_id=volume)
        refuses_changes()
        wait_until("the volume is emptied", lambda: not os.listdir(pod))
        # By now the mount has forgotten where the removed directories were.
        time.sleep(1.5)
        refuses_changes()
    create("doomed")
    for _ in range(2):
        assert condition().abnormal and "deleted" in condition().message
    deleted, = VOLUMES.glob(".deleted/doomed.*")
    chordfs("mv", f"/k8s/.deleted/{deleted.name}", "/rescued")
    wait_until("a rescued volume is normal", lambda: not condition().abnormal)
    (TOP / "rescued/new").write_text("writable")
    unpublish()


def a_snapshot_of_the_command_outlasts_its_volume():
    volume, handle = create("nightly").volume_id, "/k8s/nightly/.snapshots/monday"
    (VOLUMES / "nightly/table").write_text("rows")
    chordfs("snapshot", "/k8s/nightly", "monday")
    controller("DeleteVolume", volume_id=volume)
    create("from-nightly", volume_content_source={"snapshot": {"snapshot_id": handle}})
    assert (VOLUMES / "from-nightly/table").read_text() == "rows"
    create("nightly")
    create("from-earlier", volume_content_source={"snapshot": {"snapshot_id": handle}})
    assert (VOLUMES / "from-earlier/table").read_text() == "rows"
    chordfs("snapshot", "/k8s/nightly", "monday")
    with refused("FAILED_PRECONDITION", "deleted volume /k8s/.deleted/nightly."):
        controller("DeleteSnapshot", snapshot_id=handle)
    chordfs("snapshot", "rm", "/k8s/nightly", "monday")
    controller("DeleteSnapshot", snapshot_id=handle)
    assert "monday" not in chordfs("snapshot", "ls")


def a_removed_snapshot_is_abnormal():
    (TOP / "maps").mkdir()
    (TOP / "maps/file").write_text("mapped")
    chordfs("snapshot", "/maps", "first")
    assert (publish("/maps/.snapshots/first") / "file").read_text() == "mapped"
    assert not condition().abnormal
    chordfs("snapshot", "rm", "/maps", "first")
    wait_until("the volume is abnormal", lambda: condition().abnormal)
    unpublish()


def a_full_volume_is_copied_at_its_size():
    def usage(name):
        return json.loads(chordfs("quota", "ls", f"/k8s/{name}", "--json"))["quotas"][0]

    volume = create("full", parameters={"files": "12"}).volume_id
    for number in range(10):
        with open(VOLUMES / f"full/sparse{number}", "wb", 0) as file:
            for at in (500_000, 5000):
                os.pwrite(file.fileno(), b"x" * 100, at - 3000 * (number == 0))
            if number == 0:
                # Its copy would fit into its inode, where holes count.
                os.fsync(file.fileno())
                file.truncate(2600)
    (VOLUMES / "full/log").write_bytes(b"y" * (MIB - 1900))
    taken = snapshot("full", volume).snapshot_id
    create("restored", parameters={"files": "12"}, volume_content_source={"snapshot": {"snapshot_id": taken}})
    assert usage("restored")["bytes"] == usage("full")["bytes"] == usage("restored")["bytes_max"] == MIB
    chordfs("quota", "set", "/k8s/full", "--size", "512K", "--files", "5")
    create("cloned", MIB // 2, parameters={"files": "5"}, volume_content_source={"volume": {"volume_id": volume}})
    assert (usage("cloned")["bytes_max"], usage("cloned")["files_max"]) == (MIB // 2, 5)
    for copy in ("restored", "cloned"):
        subprocess.run(["diff", "-r", VOLUMES / "full", VOLUMES / copy], check=True)


def a_snapshot_with_links_from_outside_fits_its_size():
    volume = create("linked", 0).volume_id
    create("first-name", 0)
    (VOLUMES / "first-name/file").write_bytes(b"x" * 3 * MIB)
    os.link(VOLUMES / "first-name/file", VOLUMES / "linked/file")
    taken = snapshot("linked", volume)
    create("linked-copy", taken.size_bytes, volume_content_source={"snapshot": {"snapshot_id": taken.snapshot_id}})
    subprocess.run(["diff", "-r", VOLUMES / "linked", VOLUMES / "linked-copy"], check=True)


def a_snapshot_keeps_its_size():
    limited, unlimited = create("limited", 2 * MIB).volume_id, create("unlimited", 0).volume_id
    (VOLUMES / "unlimited/file").write_bytes(b"x" * (2 * MIB + 1))
    taken = [snapshot("limited", limited), snapshot("unlimited", unlimited)]
    assert [one.size_bytes for one in taken] == [2 * MIB, 3 * MIB]
    expand(limited, 9 * MIB)
    (VOLUMES / "unlimited/file").unlink()
    for one in taken:
        assert listed(snapshot_id=one.snapshot_id) == listed(source_volume_id=one.source_volume_id) == [one]


def any_writing_access_mode_counts():
    reader = capability(mode=READER)
    for name, capabilities in (("mixed", [reader, capability()]), ("readers", [reader])):
        volume = create(name, capabilities=capabilities)
        for readonly in (False, True):
            pod = publish(volume.volume_id, reader, volume_context=dict(volume.volume_context), readonly=readonly)
            assert bool(os.statvfs(pod).f_flag & os.ST_RDONLY) == (readonly or name == "readers")
            unpublish()


def selinux_options_are_accepted():
    labelled = capability('context="system_u:object_r:container_file_t:s0:c1,c2",ro', "rootcontext=a:b:c:s0")
    assert os.statvfs(publish(create("labelled", capabilities=[labelled]).volume_id, labelled)).f_flag & os.ST_RDONLY
    unpublish()
    with refused("INVALID_ARGUMENT", "closing quote"):
        create("bad", capabilities=[capability('context="a,ro')])


def manifests_bind_the_volumes_again():
    options = ["noatime", 'context="a:b:c:s0:c1,c2"']
    create("pvc-retained", parameters=metadata("pvc", "true"))
    volume = create("pvc-1", capabilities=[capability(*options, mode=mode) for mode in (READER, WRITER)],
                    parameters=metadata("pvc", "true") | {"csi.storage.k8s.io/pv/name": "pv-1"}).volume_id
    expand(volume, 5 * MIB)
    taken = snapshot("snapshot-1", volume, parameters=metadata("volumesnapshot", "nightly")).snapshot_id
    (VOLUMES / "Of_0.4").mkdir()
    (VOLUMES / ".csi-volumes/Of_0.4").symlink_to("{}")
    (VOLUMES / "rescued").mkdir()
    said = subprocess.run([BIN / "chordfs", "csi", "manifests", "/k8s"], capture_output=True, text=True, check=True).stderr
    assert "/k8s/rescued is left out" in said and ".deleted" not in said, said
    old = create("Of_0.4", 0, parameters=metadata("pvc", "repeated")).volume_id

    items = json.loads(chordfs("csi", "manifests", "/k8s/", "--storage-class", "fast"))["items"]
    specs = {(one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"]): one["spec"] for one in items}
    shared = {"storageClassName": "fast", "accessModes": ["ReadOnlyMany", "ReadWriteMany"]}
    assert specs["PersistentVolume", None, "pv-1"] == shared | {
        "persistentVolumeReclaimPolicy": "Retain", "capacity": {"storage": "5Mi"}, "mountOptions": options,
        "claimRef": {"name": "true", "namespace": "shop"},
        "csi": {"driver": "csi.chordfs", "volumeHandle": volume, "volumeAttributes": {"writable": "true"}}}
    assert specs["PersistentVolumeClaim", "shop", "true"] == shared | {
        "volumeName": "pv-1", "resources": {"requests": {"storage": "5Mi"}}}
    assert specs["VolumeSnapshot", "shop", "nightly"] == {"source": {"volumeSnapshotContentName": "snapshot-1"}}
    assert specs["VolumeSnapshotContent", None, "snapshot-1"]["source"] == {"snapshotHandle": taken}
    reserved = {spec["csi"]["volumeHandle"]: name for (kind, _, name), spec in specs.items()
                if kind == "PersistentVolume" and spec["claimRef"]["namespace"] == "chordfs-unclaimed"}
    assert reserved[old].startswith("chordfs-") and "pvc-retained" in reserved.values() and len(specs) == len(items)


def add_mirror(source, target, path):
    enter(source)
    token = json.loads(chordfs("invite", "mirror", "/k8s", "--json"))["token"]
    enter(target)
    chordfs("mirror", "add", path, "--from", VIA[source], token)
    chordfs("mirror", "sync", path)


def ids_follow_promoted_mirrors_only():
    def is_refused(words):
        for call in (lambda: publish(volume), lambda: controller("DeleteSnapshot", snapshot_id=lost)):
            with refused("FAILED_PRECONDITION", words):
                call()

    volume = create("db").volume_id
    (VOLUMES / "db/table").write_text("rows")
    lost = snapshot("lost", volume).snapshot_id
    pinned = create("pinned").volume_id
    snapshot("pin", pinned)
    controller("DeleteVolume", volume_id=pinned)

    point_driver_at("c")
    namesake = create("db").volume_id
    is_refused("no promoted mirror")
    add_mirror("a", "c", "/elsewhere")
    publish("/elsewhere/db", readonly=True)
    assert not condition().abnormal
    unpublish()
    publish("/elsewhere/db")
    wait_until("a volume that refuses writes is abnormal", lambda: condition().abnormal)
    assert "in a mirror" in condition().message
    chordfs("mirror", "promote", "/elsewhere", "--force")
    wait_until("a promoted volume is normal", lambda: not condition().abnormal)
    unpublish()
    assert read_in_pod(volume, "table") == "rows"
    with refused("FAILED_PRECONDITION", "/elsewhere/db stays"):
        controller("DeleteVolume", volume_id=volume)
    expand(namesake, 2 * MIB)

    add_mirror("a", "b", "/k8s")
    point_driver_at("b")
    is_refused("not promoted")
    chordfs("mirror", "promote", "/k8s", "--force")
    (publish(volume) / "table").write_text("more rows")
    unpublish()
    expand(volume, 2 * MIB)
    with refused("NOT_FOUND", "copies no snapshots"):
        create("restored-at-b", volume_content_source={"snapshot": {"snapshot_id": lost}})
    controller("DeleteSnapshot", snapshot_id=lost)
    taken = snapshot("new", volume)
    assert listed() == listed(source_volume_id=volume) == [taken]
    assert read_in_pod(create("copy", volume_content_source={"volume": {"volume_id": volume}}).volume_id, "table") == "more rows"
    wait_until("the primary's deleted volume is purged", lambda: "pinned" not in chordfs("ls", "/k8s/.deleted"))
    chordfs("mkdir", "/k8s/.deleted/orders.db")
    controller("DeleteVolume", volume_id=create("later").volume_id)
    wait_until("a later volume is purged", lambda: "later" not in chordfs("ls", "/k8s/.deleted"))
    assert "orders.db" in chordfs("ls", "/k8s/.deleted")

    # Ring c stands for a primary that was built anew, and has this copy from b.
    point_driver_at("c")
    chordfs("mv", "/k8s", "/former")
    add_mirror("b", "c", "/k8s")
    chordfs("mirror", "promote", "/k8s", "--force")
    is_refused("except for one of /elsewhere/db, /k8s/db")
    *older, held = json.loads(chordfs("snapshot", "ls", "/elsewhere", "--json"))["snapshots"]
    chordfs("mirror", "release", "/elsewhere", held["name"])
    for one in older:
        chordfs("snapshot", "rm", "/elsewhere", one["name"])
    chordfs("rm", "-r", "/elsewhere")
    assert read_in_pod(volume, "table") == "more rows"
    controller("DeleteVolume", volume_id=volume)
    assert "db" not in chordfs("ls", "/k8s").split()


STEPS = (a_deleted_volume_refuses_writes, a_full_volume_is_copied_at_its_size, a_snapshot_keeps_its_size,
         a_snapshot_with_links_from_outside_fits_its_size, a_removed_snapshot_is_abnormal,
         a_snapshot_of_the_command_outlasts_its_volume,
         any_writing_access_mode_counts, selinux_options_are_accepted, manifests_bind_the_volumes_again,
         ids_follow_promoted_mirrors_only)
mounter = Role("mounter", "--state", HOST / "state")
point_driver_at("a")
run_steps(*(step for step in STEPS if step.__name__ in sys.argv[2:] or not sys.argv[2:]))
wait_until("unused mounts end", lambda: not os.listdir(HOST / "state/mounts"))
for role in (controller, node, mounter):
    role.stop()
