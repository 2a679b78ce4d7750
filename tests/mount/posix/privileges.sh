#!/usr/bin/env bash
# A program that somebody has changed may do no more than others: security.capability and set-id bits go, whichever mount the
# change comes through. And nobody but root takes off what root has set with chattr +i.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
[ "$(id -u)" -eq 0 ] || skip "only root can give a file a capability"

start_ring a
mount_ring one a
mount_ring two a
chmod 755 "$work"
mkdir "$work/native"
python3 -B "$here/posix/privileges.py" "$work/native" "$(at one)" "$(at two)" || fail "it differs from a native directory"
finish
