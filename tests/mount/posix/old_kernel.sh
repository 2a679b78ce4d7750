#!/usr/bin/env bash
# The tests that the kernel has a say in, under Debian 12's own kernel: newer ones drop more pages by themselves and check more
# before they ask a mount. It runs as a program (user-mode-linux), with this machine's files to read and memory to write to.
# It has one processor and is some ten times slower, so a test gets fewer steps and a ring of one node.
#
#   old_kernel.sh [TEST...]     by default those below (the first only, unless CHORDFS_TEST_FULL=1);
#                               CHORDFS_OLD_KERNEL_S: seconds for all of them; CHORDFS_OLD_KERNEL_DISK: an image, as /dev/ubda
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)  # This is tests/mount.
seconds=${CHORDFS_OLD_KERNEL_S:-900}
skip() { echo "skipped: $*"; exit 77; }

# What the kernel runs first, as its process 1.
if [ "${1-}" = --inside ]; then
  programs=$2 module=$3
  export CHORDFS_TEST_FULL=$4 CHORDFS_TEST_TIMED=$5
  shift 5
  export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/mnt
  mount -t proc proc /proc
  mount -t sysfs sys /sys
  mount -t devtmpfs dev /dev 2>/dev/null || true  # The kernel may have done it.
  ln -sfn /proc/self/fd /dev/fd  # Process substitution needs it.
  mkdir -p /dev/shm
  mount -t tmpfs shm /dev/shm
  mount -t tmpfs -o size=1500M writable /mnt
  # As insmod(8), which would look for the module's kernel in /lib/modules: 313 is finit_module(2).
  python3 -c 'import ctypes, os, sys; sys.exit(ctypes.CDLL(None).syscall(313, os.open(sys.argv[1], os.O_RDONLY), b"", 0) != 0)' "$module"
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
  [ "${CHORDFS_TEST_FULL-}" != 1 ] || set -- append privileges posix_basics keeper sharing
fi
[ "$(id -u)" -eq 0 ] || skip "only root can mount in it"
command -v linux.uml >/dev/null || skip "the package user-mode-linux is not installed"
module=$(find /usr/lib/uml/modules -name fuse.ko 2>/dev/null | head -n 1)
[ -n "$module" ] || skip "the package user-mode-linux has no module for FUSE"
programs=$(realpath "${CHORDFS_BIN:-$here/../../build-test/bin}")

work=$(mktemp -d "${CHORDFS_TEST_DIR:-/var/tmp}/chordfs-old-kernel.XXXXXX")
trap 'rm -rf "$work"' EXIT
set -- --inside "$programs" "$module" "${CHORDFS_TEST_FULL-}" "${CHORDFS_TEST_TIMED-}" "$@"
# The kernel takes no arguments for its first program that have a blank in them.
printf '#!/bin/bash\nexec %s\n' "$(printf '%q ' "$here/posix/old_kernel.sh" "$@")" >"$work/init"
chmod +x "$work/init"
# A kernel that cannot run here says so at once, and nothing of ours.
timeout -k 10 "$seconds" "$here/lib/uml.sh" "$work" mem=2500M ${CHORDFS_OLD_KERNEL_DISK:+"ubda=$CHORDFS_OLD_KERNEL_DISK"} \
  init="$work/init" con0=fd:0,fd:1 umid=chordfs </dev/null 2>&1 | tr -d '\r' | tee "$work/said" | grep -av '^epollctl' || true
code=$(sed -n 's/^old kernel: ended with \([0-9]*\)$/\1/p' "$work/said")
if [ -z "$code" ]; then
  grep -qa '[0-9]s  \|^FAILED' "$work/said" || skip "user-mode-linux does not run here"
  echo "FAILED: not done after $seconds s" >&2
  exit 1
fi
exit "$code"
