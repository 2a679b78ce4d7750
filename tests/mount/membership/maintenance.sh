#!/usr/bin/env bash
# Four nodes: maintenance and a clean stop hold off repair, a node that returns fetches only what it has missed, a leave is
# cancelled or survives a restart, and a node that was rolled back is named and refilled.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

arcs=8
host_options=(--evict-after 3)
small_disks 1024 a b c d
start_hosts a b c d
put_random file 24M
put_random small 100K
mount_ring m a
is "the first holder of a block" \
  "$(getfattr --absolute-names --only-values -n user.chordfs.location "$(at m)/small" | tail -n 1 | grep -oE '127.0.0.1:[0-9]+' | head -n 1)" \
  "$(chordfs locate /small | grep -m 1 ' block ' | grep -oE '127.0.0.1:[0-9]+' | head -n 1)"
wait_until "all replicas exist" 300 is_calm

step "maintenance moves leadership away, and counts as a stop for the next command"
fails_saying 'at most\|7 days' chordfs maintenance "$(peer d)" --for 8d
fails_saying 'no node has' chordfs maintenance --zone nowhere
chordfs maintenance --host host-d --for 1h
wait_until "the node leads nothing" 60 ring_says d arcs 0
status_text | contains 'in maintenance for another'
fails_saying 'cannot stop' chordfs maintenance "$(peer c)"
fails_saying 'cannot stop' chordfs can-stop "$(peer c)"

step "nothing is copied while the node is away, and it catches up from the log"
fetched=$(metric chordfs_fetched_bytes_total a b c)
pages=$(metric 'chordfs_request_duration_seconds_count{kind="arc.page"}' a b c)
stop_node d
mkdir "$(at m)/missed"
for i in $(seq 200); do dd if=/dev/urandom of="$(at m)/missed/$i" bs=16000 count=1 conv=fsync status=none; done
sleep 8
is "its state in chordfs ring" "$(ring_field d state)" maintenance
is "its host" "$(node_field d host)" host-d
chordfs maintenance "$(peer d)" --for 4h
fails_saying 'in maintenance' chordfs forget "$(peer d)"
# The node has 18 MiB. A few blocks may move because the weights of the others have changed.
[ $(($(metric chordfs_fetched_bytes_total a b c) - fetched)) -le $((6 << 20)) ] || fail "the node is being copied"
start_host d a
wait_until "the maintenance ends" 60 node_is d maintenance_left None
wait_until "it has caught up" 300 is_calm
is "pages of snapshots" "$(metric 'chordfs_request_duration_seconds_count{kind="arc.page"}' a b c)" "$pages"

step "a clean stop begins a maintenance, and --end lets repair begin"
stop_node d
host_options+=(--maintenance-on-stop 15min)
start_host d a
host_options=(--evict-after 3)
wait_until "all replicas exist" 300 is_calm
blocks=$(blocks_of d)
stop_node d
wait_until "status shows the maintenance" 60 ring_says d state maintenance
chordfs rebalance pause
chordfs maintenance "$(peer d)" --end
wait_until "the node is evicted" 120 holds "len(j['lost']) == 1 and j['arcs_all'] == j['arcs']"

step "it keeps its blocks when it returns, also while rebalancing is paused"
start_host d a
wait_until "it is back" 120 holds "not j['lost']"
wait_until "all replicas exist" 300 is_calm
[ $((2 * $(blocks_of d))) -ge "$blocks" ] || fail "of $blocks blocks it has kept $(blocks_of d)"
chordfs rebalance resume

step "a leave is cancelled"
# With these blocks the leave takes minutes.
put_random ballast 256M
wait_until "all replicas exist" 300 is_calm
chordfs repair-rate 1M
chordfs leave "$(peer d)" --no-wait
wait_until "status shows the progress" 60 node_is d leaving True
status_text | contains 'leaving.*to hand over'
chordfs leave "$(peer d)" --cancel | contains stays
chordfs repair-rate auto
wait_until "all replicas exist" 300 is_calm
has_replicas() { [ "$(ring_field d copies)" -gt 0 ]; }
wait_until "it has metadata again" 120 has_replicas

step "a leave goes on after a restart"
chordfs repair-rate 1M
chordfs leave "$(peer d)" --no-wait
kill_node d
start_host d a
node_is d leaving True
chordfs rm /ballast
chordfs repair-rate auto
wait_until "the node leaves" 300 gone "${node_pid[d]}"
wait "${node_pid[d]}"
unset 'node_pid[d]'
wait_until "all replicas exist" 300 is_calm

step "a node that was rolled back is named and refilled"
chordfs maintenance "$(peer c)"
kill -STOP "${node_pid[c]}"
cp -a "$work/data/c" "$work/old"
kill -CONT "${node_pid[c]}"
wait_until "all replicas exist" 300 is_calm
put_random later 2M
chordfs snapshot / all
wait_until "all replicas exist" 300 is_calm
kill_node c
find "$work/data/c" -mindepth 1 -delete
cp -a "$work/old/." "$work/data/c"
start_host c a
wait_until "status names it" 120 node_is c rolled_back True
grep -q 'lacks changes that it had acknowledged' "${node_log[c]}"
{ chordfs doctor || true; } | contains 'was rolled back'
wait_until "all replicas exist" 300 is_calm
is_intact file
is_intact later
finish
