"""controller.py MOUNT NODE-PID...: see controller.sh."""

import concurrent.futures
import errno
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import time

from driver import MIB, Role, capability, chordfs, fails_with, frozen, issue_keys, refused, run_steps, wait_until
from losses import may_lose_inodes
from settings import sized

TOP = pathlib.Path(sys.argv[1])
VOLUMES = TOP / "k8s"
first, second = (Role("controller", "--directory", "/k8s/", socket=f"{name}.sock") for name in ("first", "second"))
pool = concurrent.futures.ThreadPoolExecutor(64)


def create(name, size=64 * MIB, by=first, **more):
    request = {"name": name, "capacity_range": {"required_bytes": size}, "volume_capabilities": [capability()]} | more
    return by("CreateVolume", **request).volume.volume_id


def restore(name, snapshot_id, **more):
    return create(name, volume_content_source={"snapshot": {"snapshot_id": snapshot_id}}, **more)


def clone(name, volume_id, **more):
    return create(name, volume_content_source={"volume": {"volume_id": volume_id}}, **more)


def snapshot(name, volume_id, by=first):
    taken = by("CreateSnapshot", name=name, source_volume_id=volume_id).snapshot
    assert taken.ready_to_use and taken.source_volume_id == volume_id and taken.creation_time.seconds > 0
    return taken.snapshot_id


def listed(**request):
    return sorted(entry.snapshot.snapshot_id for entry in first("ListSnapshots", **request).entries)


def size_of(name):
    return json.loads(chordfs("quota", "ls", f"/k8s/{name}", "--json"))["quotas"][0]["bytes_max"]


def fill(name, files):
    top = VOLUMES / name
    for number in range(files):
        (top / str(number // 20)).mkdir(exist_ok=True)
        (top / str(number // 20) / str(number)).write_bytes(os.urandom(100_000 if number % 20 == 0 else 100))
    os.link(top / "0/0", top / "link")
    os.symlink("/etc", top / "symlink")
    os.setxattr(top / "0/1", "user.kept", b"yes")
    os.chown(top / "0/1", 12, 34)
    return contents(name)


def contents(name):
    def describe(path):
        status = path.lstat()
        data = os.readlink(path) if path.is_symlink() else path.is_file() and (path.read_bytes(), os.listxattr(path))
        return status.st_mode, status.st_uid, status.st_gid, status.st_nlink, status.st_mtime_ns, data

    return {path.relative_to(VOLUMES / name): describe(path) for path in (VOLUMES / name).rglob("*")}


def delete_all(*volumes):
    """Deletes these, which are the last. Nothing of any earlier call may then be left."""
    list(pool.map(lambda volume: first("DeleteVolume", volume_id=volume), volumes))
    folders = {".csi-volumes", ".csi-snapshots", ".csi-rings", ".deleted"}
    assert set(os.listdir(VOLUMES)) <= {".lock", *folders}, os.listdir(VOLUMES)
    assert json.loads(chordfs("snapshot", "ls", "--json")) == {"snapshots": [], "schedules": []}
    assert not [*VOLUMES.glob(".csi-volumes/*"), *VOLUMES.glob(".csi-snapshots/*")]
    wait_until("deleted volumes are purged", lambda: not list(VOLUMES.glob(".deleted/*")))


def a_missing_key_or_directory_is_named():
    assert first("Probe").ready.value
    with refused("UNAVAILABLE", "chordfs csi secrets"):
        create("early", by=first.once)
    issue_keys()
    VOLUMES.rename(TOP / "away")
    with refused("FAILED_PRECONDITION", "no directory /k8s"):
        first("DeleteVolume", volume_id="/k8s/any")
    (TOP / "away").rename(VOLUMES)


def a_volume_has_its_size_and_owner_and_grows():
    parameters = {"uid": "7", "gid": "8", "mode": "2770", "files": "1k", "csi.storage.k8s.io/pv/name": "any"}
    volume = create("sized", 2 * MIB, parameters=parameters)
    status = (VOLUMES / "sized").stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o7777) == (7, 8, 0o2770)
    wait_until("df shows the quota", lambda: os.statvfs(VOLUMES / "sized").f_files == 1000)
    with fails_with(errno.EDQUOT):
        (VOLUMES / "sized/file").write_bytes(b"x" * 3 * MIB)
    for size, other in ((3 * MIB, parameters), (2 * MIB, {})):
        with refused("ALREADY_EXISTS", "/k8s/sized"):
            create("sized", size, parameters=other)
    for size in (8 * MIB, 8 * MIB, 4 * MIB):
        expanded = first("ControllerExpandVolume", volume_id=volume, capacity_range={"required_bytes": size})
        assert expanded.capacity_bytes == 8 * MIB
    (VOLUMES / "sized/file").write_bytes(b"x" * 3 * MIB)
    assert create("sized", 2 * MIB, parameters=parameters) == volume and size_of("sized") == 8 * MIB
    assert first("ValidateVolumeCapabilities", volume_id=volume, volume_capabilities=[capability()]).HasField("confirmed")
    assert "block" in first("ValidateVolumeCapabilities", volume_id=volume, volume_capabilities=[{"block": {}}]).message
    with refused("OUT_OF_RANGE", "does not fit"):
        clone("small", volume, size=MIB)
    time.sleep(1)
    before = time.strftime("%Y-%m-%d %H:%M:%S")
    time.sleep(1)
    delete_all(volume, volume)
    chordfs("restore", "-r", "--at", before, f"/k8s/.deleted/sized.{status.st_ino:x}", "--to", "/rescued")
    assert (TOP / "rescued/file").read_bytes() == b"x" * 3 * MIB


def a_volume_and_its_copy_have_their_own_classes():
    chordfs("class", "create", "fast", "--replicas", "1", "--force")
    with refused("INVALID_ARGUMENT", "the ring has: default, fast"):
        create("bad", parameters={"class": "quick"})
    plain = create("plain")
    (VOLUMES / "plain/file").write_bytes(b"x" * MIB)
    fast = clone("fast", plain, parameters={"class": "fast"})
    for name, expected in (("plain", "default"), ("fast", "fast")):
        assert json.loads(chordfs("class", "get", f"/k8s/{name}/file", "--json"))["bytes"] == {expected: MIB}
    delete_all(plain, fast)


def bad_input_changes_nothing():
    for words, request in (("sise", {"parameters": {"sise": "1"}}), ("octal", {"parameters": {"mode": "999"}}),
                           ("block", {"volume_capabilities": [{"block": {}}]}), ("capabilities", {"volume_capabilities": []}),
                           ("nfsvers", {"volume_capabilities": [capability("nfsvers=4")]}),
                           ("subdir", {"volume_capabilities": [capability("noatime, subdir=/x")]})):
        with refused("INVALID_ARGUMENT", words):
            create("bad", **request)
    for name in ("", "..", "../up", ".deleted", "a\nb", "x" * 300):
        with refused("INVALID_ARGUMENT", "name"):
            create(name)
    for make, source in ((clone, "/k8s/none"), (clone, "/k8s/copy"), (restore, "/rescued/.snapshots/none"), (restore, "none")):
        with refused("NOT_FOUND", ""):
            make("copy", source)

    (VOLUMES / "link").symlink_to("/rescued")
    (VOLUMES / "static").mkdir()
    for volume in ("/k8s/../rescued", "/k8s/link", "k8s/static", ""):
        for method, request in (("DeleteVolume", {"volume_id": volume}),
                                ("ControllerExpandVolume", {"volume_id": volume, "capacity_range": {"required_bytes": MIB}}),
                                ("CreateSnapshot", {"source_volume_id": volume, "name": "bad"})):
            with refused("INVALID_ARGUMENT", ""):
                first(method, **request)
    for volume in ("/", "/k8s", "/k8s/.deleted", "/k8s/static", "/rescued", "00000000:/k8s/any"):
        with refused("FAILED_PRECONDITION", ""):
            first("DeleteVolume", volume_id=volume)
    with refused("ALREADY_EXISTS", "static"):
        create("static", 0)
    (VOLUMES / "static/.snapshots").touch()
    with refused("FAILED_PRECONDITION", "hides"):
        snapshot("hidden", "/k8s/static")
    subprocess.run(["rm", "-r", VOLUMES / "link", VOLUMES / "static"], check=True)
    assert (TOP / "rescued/file").exists()
    delete_all("unknown")


def a_snapshot_outlives_its_volume():
    volume, other = pool.map(create, ("source", "other"))
    then = fill("source", 30)
    one, two, three = snapshot("one", volume), snapshot("two", volume), snapshot("three", other)
    with refused("ALREADY_EXISTS", volume):
        snapshot("one", other)
    chordfs("snapshot", "/k8s/other", "manual")
    with refused("ALREADY_EXISTS", "did not take"):
        snapshot("manual", other)
    page = first("ListSnapshots", max_entries=2)
    rest = listed(starting_token=page.next_token)
    assert sorted([entry.snapshot.snapshot_id for entry in page.entries] + rest) == [three, one, two]
    assert listed(source_volume_id=other) == listed(snapshot_id=three) == [three] and not listed(snapshot_id="none")
    first("DeleteVolume", volume_id=volume)
    wait_until("the volume is emptied", lambda: not list(VOLUMES.glob(".deleted/*/*")))
    assert snapshot("one", volume) == one
    # The same name is now another directory.
    assert restore("source", one, size=32 * MIB) == volume and contents("source") == then and size_of("source") == 32 * MIB
    for snapshot_id in (one, two, three, one, "/k8s/other/.snapshots/manual"):
        first("DeleteSnapshot", snapshot_id=snapshot_id)
    delete_all(volume, other)


def an_interrupted_copy_resumes():
    volume = create("large")
    then = fill("large", sized(400, 4000))
    cloning = pool.submit(clone, "copy", volume)
    # The copy may be quicker than this test.
    wait_until("the copy has begun", lambda: (VOLUMES / ".new-copy/0/5").exists() or cloning.done())
    first.stop(signal.SIGKILL)
    copied = next(VOLUMES.glob("*copy/0/5")).stat().st_ino
    second("DeleteVolume", volume_id=volume)
    first.start()
    copy = cloning.result()
    assert contents("copy") == then and (VOLUMES / "copy/0/5").stat().st_ino == copied
    delete_all(copy)


def calls_are_raced_and_killed():
    def raced(call):
        results = [pool.submit(call, controller) for controller in (first, second)]
        assert results[0].result() == results[1].result()
        return results[0].result()

    def life_of(name):
        volume = raced(lambda by: create(name, by=by))
        then = fill(name, 5)
        taken = raced(lambda by: snapshot(name, volume, by))
        raced(lambda by: by("ControllerExpandVolume", volume_id=volume, capacity_range={"required_bytes": 99 * MIB}))
        assert size_of(name) == 99 * MIB
        cloned = raced(lambda by: clone(f"{name}-cloned", volume, by=by))
        raced(lambda by: by("DeleteVolume", volume_id=volume))
        restored = raced(lambda by: restore(f"{name}-restored", taken, by=by))
        raced(lambda by: by("DeleteSnapshot", snapshot_id=taken))
        assert contents(f"{name}-cloned") == contents(f"{name}-restored") == then
        return cloned, restored

    seed = int(os.environ.get("CHORDFS_TEST_SEED", random.randrange(1 << 30)))
    print(f"CHORDFS_TEST_SEED={seed}", flush=True)
    chance = random.Random(seed)
    lives = []
    for number in range(sized(6, 20)):
        lives.append(pool.submit(life_of, f"raced{number}"))
        time.sleep(chance.uniform(0, 4))
        victim = chance.choice((first, second))
        victim.stop(signal.SIGKILL)
        victim.start()
    delete_all(*(volume for life in lives for volume in life.result()))


def a_rescued_volume_is_purged_no_further():
    volume, other = pool.map(create, ("mistake", "other"))
    fill("mistake", 400)
    # The snapshot keeps the directory, however fast the purge is.
    taken, names = snapshot("pin", volume), len(os.listdir(VOLUMES / "mistake"))
    first("DeleteVolume", volume_id=volume)
    deleted, = VOLUMES.glob(".deleted/*")
    wait_until("the purge has begun", lambda: len(os.listdir(deleted)) < names)
    deleted.rename(TOP / "saved")
    (TOP / "saved/new").touch()
    first("DeleteSnapshot", snapshot_id=taken)
    # This purge begins after the first has ended.
    delete_all(other)
    assert (TOP / "saved/new").exists()


def a_frozen_controller_is_fenced():
    volume = create("large")
    fill("large", sized(400, 4000))
    cloning = pool.submit(clone, "copy", volume)
    wait_until("the copy has begun", lambda: (VOLUMES / ".new-copy/0/5").exists() or cloning.done())
    with frozen([first.process.pid]):
        # The other controller removes this part of a copy, so that it has no path when its changes are replayed.
        may_lose_inodes("controller", VOLUMES / ".lock", *VOLUMES.glob(".new-copy"), *VOLUMES.glob(".new-copy/**/*"))
        copy = clone("copy", volume, by=second)
        for path in (VOLUMES / "copy").glob("[0-9]*/*"):
            path.write_text("a pod's")
        used = contents("copy")
    assert cloning.result() == copy
    after = contents("copy")
    assert after == used, {path: (used.get(path), after.get(path)) for path in after | used
                           if after.get(path) != used.get(path)}
    delete_all(volume, copy)


def an_outage_is_named():
    with frozen([int(pid) for pid in sys.argv[2:]]):
        assert first("Probe").ready.value
        with refused("UNAVAILABLE", "cannot connect to the ring"):
            first.once("DeleteVolume", volume_id="/k8s/any")
    delete_all(create("later"))


run_steps(a_missing_key_or_directory_is_named, a_volume_has_its_size_and_owner_and_grows, bad_input_changes_nothing,
          a_snapshot_outlives_its_volume, an_interrupted_copy_resumes, a_rescued_volume_is_purged_no_further,
          a_frozen_controller_is_fenced, calls_are_raced_and_killed, a_volume_and_its_copy_have_their_own_classes,
          an_outage_is_named)
first.stop()
second.stop()
