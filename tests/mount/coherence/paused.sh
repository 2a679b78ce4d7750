#!/usr/bin/env bash
# A mount stands still for longer than its session lives, as under a laptop's lid. Afterwards its open files go on, with
# what they had not sent, unless another mount has written them meanwhile.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
may_lose sleeper /changed /locked

start_ring a b c
wait_whole a
chordfs timeouts --via "$(peer a)" --session 12s
for name in sleeper other; do mount_ring "$name" a b c; done
CHORDFS_TEST=$work timeout 600 python3 "$here/coherence/paused.py" "$work/mnt" "$(server_of sleeper)" || fail "after the pause"
wait_until "the log says that the session had expired" 60 grep -q 'session has expired' "$work/log/mount-sleeper.1.log"
step "open files go on"
finish
