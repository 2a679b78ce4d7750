#!/usr/bin/env bash
# Programs are killed while their calls wait for a frozen node, whose socket has their requests. None of the calls
# happens when the node goes on.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_node a
mount_options=(-o "hard,dirsync")
mount_ring jobs a
mount_ring other a
python3 -B - "$(at jobs)" "$(at other)" "${node_pid[a]}" <<'PYTHON' || fail "a killed call has happened later"
import os, pathlib, signal, sys, time
jobs, other, node = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), int(sys.argv[3])
calls = {"write": lambda file: os.pwrite(file, b"dead", 0),
         "truncate": lambda file: os.ftruncate(file, 0),
         "fallocate": lambda file: os.posix_fallocate(file, 0, 100),
         "rename": lambda file: os.rename(jobs / "rename/file", jobs / "rename/moved"),
         "unlink": lambda file: os.unlink(jobs / "unlink/file")}
for name in calls:
    (other / name).mkdir()
    (other / name / "file").write_text("synced")
for name, call in calls.items():
    file = os.open(jobs / name / "file", os.O_WRONLY | os.O_DSYNC)
    # Under a lease the call gets as far as sending its change.
    for _ in range(10):
        os.stat(jobs / name / "file")
        os.access(jobs / name / "moved", os.F_OK)
        time.sleep(0.01)
    os.kill(node, signal.SIGSTOP)
    try:
        job = os.fork()
        if job == 0:
            call(file)
            os._exit(0)
        time.sleep(0.3)
        os.kill(job, signal.SIGKILL)
        assert os.WIFSIGNALED(os.waitpid(job, 0)[1]), f"{name} did not wait"
    finally:
        os.kill(node, signal.SIGCONT)
    os.fsync(file)
    os.close(file)
time.sleep(2)
changed = [str(path) for top in (jobs, other) for name in calls
           if not (path := top / name / "file").exists() or path.read_text() != "synced"]
assert not changed, changed
PYTHON
step "killed calls have changed nothing"
finish
