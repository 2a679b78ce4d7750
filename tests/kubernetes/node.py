"""node.py MOUNT NODE-PID...: see node.sh."""

import concurrent.futures
import contextlib
import errno
import fcntl
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.request

from driver import BIN, MIB, Role, capability, chordfs, fails_with, frozen, issue_keys, refused, run_steps, wait_until
from settings import sized

TOP = pathlib.Path(sys.argv[1])
RING = [int(pid) for pid in sys.argv[2:]]
HOST = pathlib.Path("host").absolute()
# Without an API server the node takes the zone that it has last read.
os.environ.pop("KUBERNETES_SERVICE_HOST", None)
(HOST / "state").mkdir()
(HOST / "state/zone").write_text("east\n")
node = Role("node", "--state", HOST / "state", "--node-id", "worker", "--zone-from-cluster", socket="node.sock")
mounter = Role("mounter", "--state", HOST / "state")

# It holds a lock and an unlinked file, appends numbers to both, and answers each byte of input with its count.
WRITER = """
import fcntl, os, select, sys
log, unlinked = (os.open(f"{sys.argv[1]}/{name}", os.O_RDWR | os.O_CREAT | os.O_APPEND) for name in ("log", "unlinked"))
os.unlink(f"{sys.argv[1]}/unlinked")
fcntl.flock(log, fcntl.LOCK_EX)
count = 0
while True:
    for file in (log, unlinked):
        os.write(file, b"%d\\n" % count)
    count += 1
    if select.select([0], [], [], 0.02)[0]:
        print(count, flush=True)
        if not os.read(0, 1):
            break
os.fsync(log)
assert os.pread(log, 1 << 20, 0) == os.pread(unlinked, 1 << 20, 0)
"""


def publish(target, volume="/data", *flags, by=node, **more):
    by("NodePublishVolume", volume_id=volume, target_path=str(HOST / target), volume_capability=capability(*flags), **more)
    return HOST / target


def unpublish(*targets):
    for target in targets:
        node("NodeUnpublishVolume", volume_id="/data", target_path=str(HOST / target))
        assert target not in os.listdir(HOST)


def statistics(target):
    return node("NodeGetVolumeStats", volume_id="/data", volume_path=str(HOST / target))


def children(pid):
    return [int(child) for child in subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout.split()]


def wait_for_no_mounts():
    wait_until("unused mounts end", lambda: not os.listdir(HOST / "state/mounts") and not os.listdir(HOST / "state/keys"))


def nothing_is_published_by_mistake():
    (TOP / "data/below").mkdir(parents=True)
    (TOP / "data/up").symlink_to("..")
    (TOP / "data/host").symlink_to("/etc")
    with refused("FAILED_PRECONDITION", "chordfs csi secrets"):
        publish("bad")
    issue_keys()
    for code, words, volume in (("NOT_FOUND", "/none does not exist", "/none"), ("INVALID_ARGUMENT", "'..'", "/data/../.."),
                                ("INVALID_ARGUMENT", "link", "/data/host"), ("INVALID_ARGUMENT", "link", "/data/up/data"),
                                ("FAILED_PRECONDITION", "ring 00000000", "00000000:/data")):
        with refused(code, words):
            publish("bad", volume)
        assert not (HOST / "bad").exists()
    (HOST / "local").mkdir()
    (HOST / "local/kept").touch()
    with refused("UNAVAILABLE", "not empty"):
        node.once("NodeUnpublishVolume", volume_id="/data", target_path=str(HOST / "local"))


def volumes_share_one_mount():
    chordfs("quota", "set", "/data", "--size", "64M")
    for _ in range(2):
        writable, readable = publish("rw"), publish("ro", readonly=True)
    (writable / "file").write_bytes(b"x" * MIB)
    assert (readable / "file").read_bytes() == b"x" * MIB and len(children(mounter.process.pid)) == 1
    with fails_with(errno.EROFS):
        (readable / "file").unlink()
    assert os.statvfs(readable).f_flag & os.ST_NOSUID
    for target, volume in (("ro", "/data"), ("rw", "/data/below")):
        with refused("ALREADY_EXISTS", target):
            publish(target, volume)
    wait_until("bytes alone are reported",
               lambda: [(one.total, one.used // MIB) for one in statistics("rw").usage] == [(64 * MIB, 1)])
    chordfs("quota", "set", "/data", "--files", "100")
    wait_until("files are reported", lambda: [one.total for one in statistics("rw").usage] == [64 * MIB, 100])
    assert os.statvfs(publish("below", "/data/below", "noexec")).f_flag & os.ST_NOEXEC
    (TOP / "data/below").rmdir()
    wait_until("a removed volume is abnormal", lambda: "not exist" in statistics("below").volume_condition.message)
    unpublish("ro", "ro", "below")
    wait_until("the unused mount ends", lambda: len(children(mounter.process.pid)) == 1)


def new_mounts_get_the_workers_zone():
    def zones():
        lines = (pathlib.Path(f"/proc/{keeper}/cmdline").read_text() for keeper in children(mounter.process.pid))
        return sorted(re.findall(r"zone=(\w+)", line)[-1] for line in lines)

    (HOST / "state/zone").write_text("west\n")
    restart(node, signal.SIGTERM)
    publish("shared")
    assert zones() == ["east"]
    publish("new", "/data", "noatime")
    publish("named", "/data", "zone=north")
    assert zones() == ["east", "north", "west"]
    unpublish("shared", "new", "named")


def restart(role, number):
    role.stop(number)
    role.start()


def stop_both(early, late):
    """Whichever is told to stop second must wait for the successor of the first."""
    early.stop()
    late.process.terminate()
    late.wait_for_line("stopping once")
    early.start()
    assert late.process.wait() == 0
    late.start()


def kill_mounter_beside_a_stuck_server():
    """A traced server that has died stays until its tracer ends, like one with a thread in the kernel."""
    keeper, = children(mounter.process.pid)
    seize = "import ctypes, sys; print(ctypes.CDLL(None).ptrace(0x4206, int(sys.argv[1]), None, None), flush=True); input()"
    server = max(children(keeper))
    with subprocess.Popen([sys.executable, "-c", seize, str(server)], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tracer:
        assert int(tracer.stdout.readline()) == 0
        restart(mounter, signal.SIGKILL)
        wait_until("the keeper starts another server", lambda: set(children(keeper)) - {server})
        tracer.communicate(b"\n")
    wait_until("the keeper hands over", lambda: not children(keeper))


def upgrade():
    node.programs = pathlib.Path("upgraded").absolute()
    node.programs.mkdir()
    for program in ("chordfs-csi", "chordfs-mount"):
        shutil.copy(BIN / program, node.programs)
    with open(node.programs / "chordfs-mount", "ab") as program:
        program.write(b"another version")
    keeper, = children(mounter.process.pid)
    restart(node, signal.SIGTERM)
    wait_until("the mount is upgraded", lambda: os.path.getsize(f"/proc/{keeper}/exe") == os.path.getsize(program.name))


def upgrade_to_a_failing_version():
    program = node.programs / "chordfs-mount"
    program.write_text('#!/bin/sh\n[ "$1" != --reads-memory-format ] || exit 42\nexit 2\n')
    restart(node, signal.SIGTERM)
    node.wait_for_line("is not upgraded")
    node.programs = BIN


def restarts_disturb_no_writer():
    writer = subprocess.Popen([sys.executable, "-c", WRITER, HOST / "rw"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    for change in (issue_keys, kill_mounter_beside_a_stuck_server,
                   lambda: restart(node, signal.SIGTERM), lambda: restart(mounter, signal.SIGTERM),
                   lambda: restart(node, signal.SIGKILL), lambda: restart(mounter, signal.SIGKILL),
                   lambda: os.kill(*children(mounter.process.pid), signal.SIGKILL),
                   lambda: stop_both(node, mounter), lambda: stop_both(mounter, node), upgrade, upgrade_to_a_failing_version):
        change()
        node.wait_for_line("connected to the mounter")
        for _ in range(2):
            writer.stdin.write(b"?")
            assert writer.stdout.readline(), "the writer has failed"
        with open(TOP / "data/log", "rb") as log, fails_with(errno.EAGAIN):
            fcntl.flock(log, fcntl.LOCK_EX | fcntl.LOCK_NB)
    count = int(writer.communicate()[0])
    assert writer.returncode == 0 and (TOP / "data/log").read_text().split() == [str(number) for number in range(count)]


def the_death_of_both_is_reported():
    publish("second")
    mounter.stop(signal.SIGKILL)
    node.stop(signal.SIGKILL)
    node.start()
    mounter.start()
    wait_until("the volume is abnormal", lambda: "has died" in statistics("rw").volume_condition.message)
    assert statistics("rw").volume_condition.abnormal
    unpublish("second")
    assert (publish("rw") / "file").read_bytes() == b"x" * MIB


@contextlib.contextmanager
def container(script):
    """Runs the script in a mount namespace, and waits for its first line. The end of its input is its SIGTERM."""
    with subprocess.Popen(["unshare", "--mount", "sh", "-ec", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
        assert shell.stdout.readline()
        yield
    assert shell.returncode == 0


@contextlib.contextmanager
def kubelet():
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("\0/device-plugins/kubelet.sock")
        listener.listen()
        yield


def terminate_both(first, reaches_children=False):
    """systemd's SIGTERM reaches the children too, a container runtime's does not."""
    keepers = children(mounter.process.pid) if reaches_children else []
    for pid in keepers + [server for keeper in keepers for server in children(keeper)]:
        os.kill(pid, signal.SIGTERM)
    if first is mounter:
        mounter.process.terminate()
        mounter.wait_for_line("stopping once")
        # A node that lets the mounter go immediately has done so by then.
        time.sleep(0.3)
    node.stop()
    mounter.process.terminate()


def start_both():
    node.start()
    mounter.start()
    node.wait_for_line("connected to the mounter")


def outlast_an_abandoned_mount():
    time.sleep(sized(0, 15))


def a_reboot_waits_for_the_pods_alone():
    """The kubelet is dead, and unpublishes nothing. A service has a copy of the host's mounts."""
    os.mkdir("volume")
    for first, reaches_children in ((mounter, True), (mounter, False), (node, True))[:sized(1, 3)]:
        with container("echo; cat"):
            with container(f"mount --bind {HOST}/rw volume; echo; cat; echo saved >volume/state"):
                terminate_both(first, reaches_children)
                outlast_an_abandoned_mount()
            assert mounter.process.wait() == 0
        assert (TOP / "data/state").read_text() == "saved\n"
        start_both()
        (publish("rw") / "state").unlink()


def a_kubelet_keeps_published_volumes_alone():
    with kubelet():
        if sized(False, True):
            terminate_both(mounter)
            outlast_an_abandoned_mount()
            node.start()
            assert mounter.process.wait() == 0
            mounter.start()
        (HOST / "rw/state").write_text("saved")
        unpublish("rw")
        terminate_both(node)
        assert mounter.process.wait() == 0
    start_both()
    assert (publish("rw") / "state").read_text() == "saved"


def no_mounter_leaves_after_the_kubelet():
    """No successor would come, however late the node's own signal is."""
    with kubelet():
        node.stop()
        node.start()
        node.wait_for_line("connected to the mounter")
    with open(HOST / "rw/state", "w") as state:
        mounter.process.terminate()
        node.wait_for_line("the kubelet has ended")
        node.stop()
        state.write("late")
        state.flush()
        os.fsync(state.fileno())
    assert mounter.process.wait() == 0
    start_both()
    assert (publish("rw") / "state").read_text() == "late"


def a_reboot_ends_in_an_outage():
    with frozen(RING):
        terminate_both(mounter, reaches_children=True)
        assert mounter.process.wait() == 0
    start_both()
    publish("rw")


def requests_served():
    total = 0
    for address in os.environ["METRICS"].split():
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/metrics") as page:
            counts = re.findall(rb'^chordfs_request_duration_seconds_count.kind="query".* (.+)$', page.read(), re.M)
        total += sum(map(float, counts))
    return total


def idle_volumes_cost_no_requests():
    def queries_in_a_while():
        before = requests_served()
        time.sleep(5)
        return requests_served() - before

    with_one = queries_in_a_while()
    controller = Role("controller", "--directory", "/k8s", socket="controller.sock")
    names = [f"idle{number}" for number in range(sized(30, 500))]

    def use(name):
        made = controller("CreateVolume", name=name, capacity_range={"required_bytes": MIB}, volume_capabilities=[capability()])
        (publish(name, made.volume.volume_id) / "file").write_text(name)

    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(use, names))
    assert requests_served() > len(names) and len(children(mounter.process.pid)) == 1
    counts = []
    # One request for each volume would exceed this allowance for the ring's own background work.
    wait_until("the volumes are idle", lambda: counts.append(queries_in_a_while()) or counts[-1] <= with_one + 20)
    print(f"queries in 5 s: {with_one:.0f} with one volume, {counts[-1]:.0f} with {len(names)} more")
    unpublish(*names)
    controller.stop()


def an_outage_stops_new_pods_and_no_deletion():
    (TOP / "later").mkdir()
    (HOST / "rw/last").write_text("kept")
    with frozen(RING):
        for flags in ((), ("noatime",)):
            with refused("UNAVAILABLE", "answer"):
                publish("later", "/later", *flags, by=node.once)
            assert "later" not in os.listdir(HOST)
        assert statistics("rw").volume_condition.abnormal
        unpublish("rw")
    wait_for_no_mounts()
    assert (TOP / "data/last").read_text() == "kept"


run_steps(nothing_is_published_by_mistake, volumes_share_one_mount, restarts_disturb_no_writer, the_death_of_both_is_reported,
          new_mounts_get_the_workers_zone, a_reboot_waits_for_the_pods_alone, a_kubelet_keeps_published_volumes_alone,
          *sized((), (no_mounter_leaves_after_the_kubelet, a_reboot_ends_in_an_outage)),
          idle_volumes_cost_no_requests, an_outage_stops_new_pods_and_no_deletion)
node.stop()
mounter.stop()
