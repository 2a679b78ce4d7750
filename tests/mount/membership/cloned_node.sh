#!/usr/bin/env bash
# Of two copies of a data directory only one runs: the second says where the first does; and if they were started apart,
# one ends as soon as it sees the other.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

refused_for() {  # refused_for NAME ORIGINAL [PEER]: the node ends by itself, and names the original's address.
  local code=0
  launch_node "$1" "${@:3}"
  wait_until "the copy ends" 60 gone "${node_pid[$1]}"
  wait "${node_pid[$1]}" || code=$?
  unset "node_pid[$1]"
  [ $code -eq 1 ] || fail "the copy ended with code $code"
  grep -q "$(peer "$2"),* .*copy" "${node_log[$1]}" || fail "does not say where the other runs: $(tail -n 3 "${node_log[$1]}")"
  step "$(tail -n 1 "${node_log[$1]}")"
}

start_node a
stop_node a
cp -a "$work/data/a" "$work/data/copy"
start_node a
refused_for copy a a
refused_for copy a
running "${node_pid[a]}" || fail "the original ended"

start_node b a
start_node c a
wait_whole a
stop_node b
cp -a "$work/data/b" "$work/data/second"
restart_node b
refused_for second b a
refused_for second b
wait_until "the ring has three nodes" 60 ring_has a 3
step "a copy of a node among others is refused, whoever it is told of"

# Apart: neither is there when the other starts, as on both sides of a cut network.
start_node alone
stop_node alone
cp -a "$work/data/alone" "$work/data/apart"
start_node apart
start_node alone
wait_until "one of the two ends" 60 gone "${node_pid[apart]}"
code=0
wait "${node_pid[apart]}" || code=$?
unset "node_pid[apart]"
[ $code -eq 1 ] || fail "the copy ended with code $code"
grep -q "$(peer alone) runs with the same identity" "${node_log[apart]}" || fail "does not say why: $(tail -n 3 "${node_log[apart]}")"
running "${node_pid[alone]}" || fail "both ended"
step "$(tail -n 1 "${node_log[apart]}")"
finish
