#!/usr/bin/env bash
# On a full ring no write is doubled or silently lost, and dirty data that finds no space hangs no other mount.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=2
node_options=(--replicas 1 --capacity 16M)
start_ring a
chordfs keep-deleted 0 --via "$(peer a)" >/dev/null
mount_ring m a
mount_ring n a
may_lose m /unmapped 'inode *'
python3 "$here/space/no_space.py" "$(at m)" "$(at n)"
finish
