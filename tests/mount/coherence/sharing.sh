#!/usr/bin/env bash
# Mounts append to one log, follow it, and share a database; write-only handles meet the page cache.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
for name in one two three; do mount_ring $name a b c; done
python3 -B "$here/coherence/sharing.py" "$(at one)" "$(at two)" "$(at three)" || fail "shared files"
finish
