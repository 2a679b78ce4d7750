#!/usr/bin/env bash
# The tests that the kernel has a say in, under Debian 12's own kernel: newer ones drop more pages by themselves and check more
# before they ask a mount. It runs as a program (user-mode-linux), with this machine's files to read and memory to write to.
# It has one processor and is some ten times slower, so a test gets fewer steps and a ring of one node.
#
#   old_kernel.sh [TEST...]     by default those below (the first only, unless CHORDFS_TEST_FULL=1);
#                               CHORDFS_OLD_KERNEL_S: seconds for all of them; CHORDFS_OLD_KERNEL_DISK: an image, as /dev/ubda
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)  # This is tests/mount.
seconds=${CHORDFS_OLD_KERNEL_S:-1400}
skip() { echo "skipped: $*"; exit 77; }

# What the kernel runs first, as its process 1.
if [ "${1-}" = --inside ]; then
  programs=$2 modules=$3
  shift 3
  export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/mnt
  mount -t proc proc /proc
  mount -t sysfs sys /sys
  mount -t devtmpfs dev /dev 2>/dev/null || true  # The kernel may have done it.
  ln -sfn /proc/self/fd /dev/fd  # Process substitution needs it.
  mkdir -p /dev/shm
  mount -t tmpfs shm /dev/shm
  mount -t tmpfs -o size=1500M writable /mnt
  mount -t tmpfs run /run  # For the names of network namespaces.
  # As modprobe(8), which would look for the modules in /lib/modules: 313 is finit_module(2).
  python3 - "$modules" {fuse,veth,bridge,tun}.ko <<'PYTHON'
import ctypes, os, sys
os.chdir(sys.argv[1])
chains = [line.replace(":", "").split() for line in open("modules.dep")]
for path in dict.fromkeys(path for chain in chains if os.path.basename(chain[0]) in sys.argv[2:] for path in reversed(chain)):
    assert ctypes.CDLL(None).syscall(313, os.open(path, os.O_RDONLY), b"", 0) == 0, path
PYTHON
  ip link set lo up
  code=0
  for test in "$@"; do
    CHORDFS_TEST_DIR=/mnt CHORDFS_TEST_BRIEF=1 CHORDFS_BIN=$programs "$here"/*/"$test.sh" || code=$?
    case $code in 0 | 77) ;; *) break ;; esac  # A skipped test lets the others run, and its code stays unless one fails.
  done
  echo "old kernel: ended with $code"
  echo o >/proc/sysrq-trigger
  sleep 60
fi

if [ $# -eq 0 ]; then
  set -- append
  [ "${CHORDFS_TEST_FULL-}" != 1 ] || set -- append privileges posix_basics keeper sharing stalled_calls page_cache user_namespace
fi
[ "$(id -u)" -eq 0 ] || skip "only root can mount in it"
command -v linux.uml >/dev/null || skip "the package user-mode-linux is not installed"
module=$(find /usr/lib/uml/modules -name fuse.ko 2>/dev/null | head -n 1)
[ -n "$module" ] || skip "the package user-mode-linux has no module for FUSE"
programs=$(realpath "${CHORDFS_BIN:-$here/../../build-test/bin}")

work=$(mktemp -d "${CHORDFS_TEST_DIR:-/var/tmp}/chordfs-old-kernel.XXXXXX")
trap 'rm -rf "$work"' EXIT
set -- "$here/posix/old_kernel.sh" --inside "$programs" "${module%/kernel/*}" "$@"
for name in CHORDFS_TEST_{FULL,TIMED,SECONDS,SEED,WORKLOADS}; do set -- "$name=${!name-}" "$@"; done
# The kernel takes no arguments for its first program that have a blank in them.
printf '#!/bin/bash\nexec /usr/bin/env %s\n' "$(printf '%q ' "$@")" >"$work/init"
chmod +x "$work/init"
# A kernel that cannot run here says so at once, and nothing of ours.
timeout -k 10 "$seconds" "$here/lib/uml.sh" "$work" mem=2500M ${CHORDFS_OLD_KERNEL_DISK:+"ubda=$CHORDFS_OLD_KERNEL_DISK"} \
  init="$work/init" con0=fd:0,fd:1 umid=chordfs </dev/null 2>&1 | tr -d '\r' | tee "$work/said" | grep -av '^epollctl' || true
code=$(sed -n 's/^old kernel: ended with \([0-9]*\)$/\1/p' "$work/said")
if [ -z "$code" ]; then
  grep -qa '[0-9] \?s  \|^FAILED' "$work/said" || skip "user-mode-linux does not run here"
  echo "FAILED: not done after $seconds s" >&2
  exit 1
fi
exit "$code"
