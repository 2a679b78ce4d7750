#!/usr/bin/env bash
# Nodes come back under other addresses: one after the other while a mount works, two that swap theirs, all at once as
# after a move to another network, and again when nobody is told where the others are.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

# new_port NAME: from its next start on. The old one stays reserved under a name of its own.
moves=0
new_port() {
  moves=$((moves + 1))
  node_port[old-$moves]=${node_port[$1]}
  node_port[$1]=$(free_port)
}
ports_of() { chordfs ring --via "$(peer "$1")" --json | python3 "$here/lib/ring_facts.py" ports | xargs; }
ports() { local name; for name in "$@"; do echo "${node_port[$name]}"; done | sort -n | xargs; }
reads() { [ "$(chordfs cat /kept --via "$(peer "$1")" 2>/dev/null)" = kept ]; }

start_ring a b c
echo kept >kept
chordfs put kept /kept --via "$(peer a)"
mount_ring m a
wait_whole a
step "three nodes, and a mount that was told of one"

start_probe move m 30
for name in a b c; do
  stop_node "$name"
  new_port "$name"
  case $name in a) start_node a b ;; *) start_node "$name" a ;; esac
  wait_whole "$name"
  step "$name is at another address"
done
stop_probe move
[ "$(ports_of a)" = "$(ports a b c)" ] || fail "the ring names other addresses than those of its nodes"
echo new >"$(at m)/new"
step "the mount went on all the while, and knows none of the addresses that it began with"

stop_node b
stop_node c
swapped=${node_port[b]}
node_port[b]=${node_port[c]}
node_port[c]=$swapped
start_node b a
start_node c a
wait_whole a
[ "$(cat "$(at m)/new")" = new ] || fail "what was written while the nodes moved"
unmount_ring m
step "b and c have swapped theirs"

kill_all_nodes
for name in a b c; do new_port "$name"; done
# Where a was, somebody has begun another ring.
node_port[x]=${node_port[old-$((moves - 2))]}
start_node x
start_node a
start_node b a
start_node c a
wait_until "the file is read under the new addresses" 60 reads a
wait_whole a
[ "$(ports_of a)" = "$(ports a b c)" ] || fail "the ring names other addresses than those of its nodes"
ring_has x 1 || fail "the other ring has taken somebody in"
step "all three at once, and a node of another ring stands where a was"

kill_all_nodes
for name in c b a; do launch_node "$name"; done
for name in c b a; do node_serves "$name"; done
wait_until "the file is read after a restart" 60 reads b
wait_whole b
step "started again, none was told where the others are"

chordfs can-stop "$(peer b)" --via "$(peer a)" || fail "can-stop does not know the new address"
start_node d a
wait_whole a
leave_node c a
wait_whole a
mount_ring m d
[ "$(cat "$(at m)/kept" "$(at m)/new")" = "kept
new" ] || fail "what was written is not there"
step "can-stop and leave take the new addresses"
finish
