#!/usr/bin/env bash
# Calls stall because the only node is frozen. A request to terminate ends them, and other signals do not.
# When they time out, what is mounted on a directory of the mount stays there.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
[ "$(id -u)" -eq 0 ] || skip "only root can mount a tmpfs"

start_node a
# No call on this mount times out before the test gives up, so only a signal can end it.
mount_options=(-o "timeout=3600,dirsync")
mount_ring patient a
mount_options=(-o timeout=2)
mount_ring hasty a
inner=$(at hasty)/site/uploads
mkdir -p "$(at patient)/site/uploads"
mount -t tmpfs inner "$inner"
echo kept >"$inner/file"

CHORDFS_TEST=$work python3 "$here/crashes/stalled_calls.py" "$(at patient)" "$(at hasty)" "${node_pid[a]}" || fail "stalled calls"
step "SIGINT, SIGTERM and flock -w end a stalled call; SIGALRM and SIGUSR1 do not"

is_mounted "$inner" || fail "the outage has detached the inner mount"
wait_until "the inner mount is reachable" 60 grep -qs kept "$inner/file"
umount "$inner"
step "an inner mount outlasts calls that time out"
finish
