#!/usr/bin/env bash
# O_TMPFILE creates a file without a name, which linkat(2) can publish and which otherwise leaves nothing.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
linux_is_at_least 6.1 || skip "Linux offers O_TMPFILE to FUSE from 6.1 on"

node_options=(--sweep-every 1)
start_ring a b c
mount_ring one a
mount_ring other b
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
mkdir "$(at one)"/{shared,limited,far}
ls "$(at other)/shared"
chordfs quota set "$(at one)/limited" --size 1M >/dev/null
before=$(inodes_in_ring a)

python3 - "$(at one)" "$(at other)" "${mount_pid[one]}" <<'PYTHON'
import errno, os, signal, subprocess, sys, time
one, other, keeper = sys.argv[1:]
proc = os.open("/proc/self/fd", os.O_RDONLY)
def unnamed(folder, contents, flags=0):
    file = os.open(f"{one}/{folder}", os.O_TMPFILE | os.O_RDWR | flags, 0o640)
    os.write(file, contents)
    assert os.fstat(file).st_nlink == 0 and os.pread(file, len(contents), 0) == contents
    return file
def link(file, path):
    os.link(str(file), f"{one}/{path}", src_dir_fd=proc, follow_symlinks=True)
def refused(code, call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        assert error.errno == code, error
    else:
        raise AssertionError(f"no {errno.errorcode[code]}")

large = os.urandom(3 << 20)
old = unnamed("shared", large)
os.fsync(old)
born = time.monotonic()
os.mkdir(f"{one}/delegated")
for folder, target, contents in [("delegated", "delegated/a", b"small"), ("shared", "shared/b", large), ("shared", "far/c", b"far")]:
    file = unnamed(folder, contents)
    link(file, target)
    os.write(file, b"!")
    os.close(file)
    assert open(f"{other}/{target}", "rb").read() == contents + b"!", target
    assert (os.stat(f"{other}/{target}").st_nlink, os.stat(f"{other}/{target}").st_mode & 0o777) == (1, 0o640)
assert os.listdir(f"{other}/shared") == ["b"]

for folder, flags, code, target in [("shared", 0, errno.EEXIST, "shared/b"), ("shared", os.O_EXCL, errno.ENOENT, "shared/x"),
                                    ("limited", 0, errno.EDQUOT, "limited/x")]:
    file = unnamed(folder, large, flags)
    refused(code, link, file, target)
    os.close(file)

# An open file outlasts the grace period of orphans, and the death of the mount's worker.
os.kill(int(subprocess.check_output(["pgrep", "-n", "-P", keeper])), signal.SIGKILL)
time.sleep(max(0, born + 13 - time.monotonic()))
link(old, "shared/old")
os.close(old)
assert open(f"{other}/shared/old", "rb").read() == large
PYTHON
step "files are linked in their own directory and in others"

python3 - "$(at one)/far" <<'PYTHON' || fail "O_TMPFILE in an immutable directory"
import fcntl, os, struct, sys
SET_FLAGS, IMMUTABLE = 0x40086602, 0x10
top = os.open(sys.argv[1], os.O_RDONLY)
if os.geteuid() == 0:
    fcntl.ioctl(top, SET_FLAGS, struct.pack("l", IMMUTABLE))
    try:
        os.open(sys.argv[1], os.O_TMPFILE | os.O_RDWR)
        sys.exit("it has made a file")
    except PermissionError:
        fcntl.ioctl(top, SET_FLAGS, struct.pack("l", 0))
PYTHON
step "an immutable directory refuses them"

only_named_ones() { [ "$(inodes_in_ring a)" = $((before + 5)) ]; }
wait_until "the files without a name are purged" 120 only_named_ones
is "the trash" "$(chordfs trash -r / --json | field 'j["removed"]')" '[]'
chordfs du --check / >/dev/null
verifies a
step "the others leave nothing"
finish
