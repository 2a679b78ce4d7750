#!/usr/bin/env bash
# Repair stays within a node's capacity, leaves writers space, and spares the trash. The alert on a last replica sees blocks.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

arcs=8
host_options=(--evict-after 3)
small_disks 160 a b c d
start_hosts a b c d
put_random letter 100K
put_random file 120M
chordfs rm /letter
wait_until "all replicas exist" 300 is_calm

step "a node is lost whose blocks do not fit on the others"
kill_node d
waits_for_space() { status_text | contains 'for writers'; }
wait_until "repair stops short of the last space" 300 waits_for_space
put_random note 1M
chordfs restore /letter
is_intact letter

step "a node with a small capacity keeps to it"
chordfs keep-deleted 0
chordfs rm /file
chordfs forget "$(peer d)"
wait_until "all replicas exist" 300 is_calm
stop_node c
host_options+=(--capacity 16M)
start_host c a
put_random large 40M || true
is_stuck() { status_text | contains 'cannot copy blocks' || is_calm; }
wait_until "repair meets the limit" 300 is_stuck
[ "$(block_mib_of c)" -le 24 ] || fail "it stores $(block_mib_of c) MiB"

step "the ring's metrics count blocks with one replica"
kill_node b
is_at_risk() { [ "$(metric chordfs_ring_arcs_at_risk a c)" -gt 0 ]; }
wait_until "arcs are at risk" 120 is_at_risk
start_host b a
finish
