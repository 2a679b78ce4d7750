#!/usr/bin/env bash
# `chordfs recover` goes on from a node that was behind. A mount that stays sees what others write afterwards, although it has seen
# later versions of the file, and a new snapshot is taken, although the node has missed earlier ones.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=2
start_ring a b c
export CHORDFS_VIA
CHORDFS_VIA=$(peer a),$(peer c)
mount_ring m a c
mkdir "$(at m)/folder"
file=$(at m)/folder/file
overwrite() { echo "$2" | dd of="$1" conv=notrunc,fsync status=none; }
overwrite "$file" "older"
exec {held}<"$file"
shown() { python3 -c 'import os; print(os.pread(0, 9, 0).decode().strip())' <&"$held"; }
wait_whole a

stop_node c {held}<&-
# The third node also misses elections.
for name in a b a b; do
  kill_node "$name"
  restart_node "$name" {held}<&-
  wait_until "the arcs have leaders" 60 overwrite "$file" "later" 2>/dev/null
done
for _ in $(seq 20); do overwrite "$file" "later"; done
chordfs snapshot /folder missed >/dev/null
is "the contents before the loss" "$(shown)" "later"
kill_node a
kill_node b
restart_node c {held}<&-
recovers() { chordfs recover "$(peer a)" "$(peer b)" --yes --via "$(peer c)" >"$work/log/recover" 2>&1; }
wait_until "the arcs are recovered" 60 recovers
step "the ring goes on from a node that has missed 20 writes"

mount_ring n c {held}<&-
overwrite "$(at n)/folder/file" "anew!"
is "the contents in the mount that stayed" "$(shown)" "anew!"
exec {held}<&-
chordfs snapshot /folder after >/dev/null
overwrite "$file" "last!"
is "the contents in a new snapshot" "$(cat "$(at n)/folder/.snapshots/after/file")" "anew!"
step "the mount that stayed, and a new snapshot, show what was written since"
no_verify "two nodes are lost on purpose"
finish
