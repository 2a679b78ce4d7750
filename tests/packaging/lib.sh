# The tests in this folder source this file. It gives them a private directory and minimal Debian systems to install into.
# shellcheck shell=bash
#
#   make_root SUITE                 bootstraps Debian SUITE in $roots/SUITE
#   inside SUITE COMMAND...         runs COMMAND there as root; the checkout is at /src, read-only
#   apt_install SUITE PACKAGE...    installs there, without recommended packages
#   quietly COMMAND...              shows the output only if COMMAND fails, and then fails the test
#   side_by_side FIRST SECOND       runs two functions at once, and fails if either does
#
# CHORDFS_TEST_ROOTS names a directory in which the systems are kept for the next run, which helps while porting.
set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
work=$(mktemp -d "${CHORDFS_TEST_DIR:-/var/tmp}/chordfs-$(basename "$0" .sh).XXXXXX")
roots=${CHORDFS_TEST_ROOTS:-$work}
# Mounts exist only in the namespaces of `inside`, so this removal cannot reach the checkout or /dev.
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM HUP

step() { printf '%4ds  %s\n' "$SECONDS" "$*"; }
fail() { printf 'FAILED: %s\n' "$*" >&2; exit 1; }
skip() { printf 'skipped: %s\n' "$*"; exit 77; }

quietly() {
  local log=$work/output.$BASHPID
  "$@" >"$log" 2>&1 || { tail -n 60 "$log" >&2; fail "$*"; }
}

# Both functions are awaited before the test fails, so that neither writes into a directory that is being removed.
side_by_side() {
  local first second code=0
  "$1" &
  first=$!
  "$2" &
  second=$!
  wait "$first" || code=$?
  wait "$second" || code=$?
  [ $code -eq 0 ] || exit 1
}

# The machine's own apt configuration says where Debian's packages come from.
debian_mirror() {
  # shellcheck disable=SC2016
  apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | grep -m 1 '^http' || true
}

need_roots() {
  [ "$(id -u)" -eq 0 ] || skip "only root can bootstrap a Debian system"
  [ -e /dev/fuse ] || skip "there is no /dev/fuse here"
  unshare --mount --pid --fork true 2>/dev/null || skip "mount and PID namespaces are not permitted here"
  command -v debootstrap >/dev/null || fail "debootstrap is missing: packaging/install-build-deps.sh"
  # An image may come without package lists, and apt names no mirror then.
  [ -n "$(debian_mirror)" ] || apt-get update -qq || true
  [ -n "$(debian_mirror)" ] || skip "apt knows no Debian mirror here"
}

make_root() {
  local target=$roots/$1 proxy='' secure_proxy=''
  [ ! -e "$target/bootstrapped" ] || return 0
  mkdir -p "$target"/{src,etc/dpkg/dpkg.cfg.d,etc/apt/apt.conf.d}
  echo force-unsafe-io >"$target/etc/dpkg/dpkg.cfg.d/unsafe-io"
  apt-config dump | grep -iE '^Acquire::(https?::|Check-Valid-Until |Check-Date |Languages)' >"$target/etc/apt/apt.conf.d/host" || true
  eval "$(apt-config shell proxy Acquire::http::Proxy secure_proxy Acquire::https::Proxy)"
  http_proxy=${proxy:-${http_proxy-}} https_proxy=${secure_proxy:-${https_proxy-}} \
    quietly unshare --mount debootstrap --variant=minbase "$1" "$target" "$(debian_mirror)"
  # systemd makes this link when a real system boots, and fusermount3 reads it.
  ln -sf ../proc/self/mounts "$target/etc/mtab"
  cp /etc/hosts "$target/etc/hosts"
  quietly inside "$1" apt-get update
  : >"$target/bootstrapped"
}

# The PID namespace ends every process that COMMAND leaves behind, and the mount namespace takes every mount with it.
# fusermount3 needs the root directory to be a mount point. The system gets a /dev/fuse of its own with the mode that udev would
# give it, because the machine's may be for root alone.
inside() {
  # shellcheck disable=SC2016
  unshare --mount --pid --fork --kill-child bash -ec '
    target=$1 checkout=$2
    shift 2
    mount --bind "$target" "$target"
    mount -t proc proc "$target/proc"
    mount --rbind /sys "$target/sys"
    mount --rbind /dev "$target/dev"
    [ -e "$target/fuse" ] || mknod -m 666 "$target/fuse" c 10 229
    mount --bind "$target/fuse" "$target/dev/fuse"
    mount --bind -o ro "$checkout" "$target/src"
    chroot "$target" "$@" || exit' inside "$roots/$1" "$root" \
    env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C DEBIAN_FRONTEND=noninteractive \
    "http_proxy=${http_proxy-}" "https_proxy=${https_proxy-}" "${@:2}"
}

apt_install() { quietly inside "$1" apt-get install -y --no-install-recommends "${@:2}"; }
