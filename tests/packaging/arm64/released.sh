#!/usr/bin/env bash
# Three arm64 nodes open the store that a released version wrote on x86-64, show all that was stored, and upgrade it.
#
#   released.sh RELEASE
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../released/folder.sh"
# shellcheck source=tests/mount/lib/lib.sh
. "$checkout/tests/mount/lib/lib.sh"
# shellcheck source=tests/packaging/arm64/lib.sh
. "$root/tests/packaging/arm64/lib.sh"
need_release "$1"

tar -C "$work/data" -xJf "$released_folder/$1/store.tar.xz"
[ ! -d "$work/data/keys" ] || cp -a "$work/data/keys" "$CHORDFS_KEYS"
arcs=  # The stored ring has its own number.
node_port=([node0]=6140 [node1]=6141 [node2]=6142)
for node in node0 node1 node2; do on_arm64 launch_node "$node"; done
for node in node0 node1 node2; do node_serves "$node"; done
wait_whole node0
step "the nodes serve"

mount_ring m node0 node1 node2
python3 "$released_folder/tree-manifest.py" "$(at m)" >"$work/log/shown"
same "$work/data/manifest.jsonl" "$work/log/shown" "the mount does not show what was stored"
step "all that was stored is there"

chordfs upgrade --via "$(peer node0)"
wait_until "verify is clean" 300 verifies node0
finish
