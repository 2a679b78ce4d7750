#!/usr/bin/env bash
# Six nodes with disks of sizes 1:10: a join moves blocks at the rate that was set, unless that is paused; the nodes
# fill evenly; and at least 90 % of what df promises fits, with all replicas.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

unit=$(sized 64 256)
is_balanced() { holds "j['arcs_all'] == j['arcs'] and j['arcs_surplus'] == 0 and j['bytes_left'] == 0"; }
available() { df -m --output=avail "$(at m)" | tail -n 1 | tr -d ' '; }
write_mib() { dd if=/dev/zero of="$(at m)/$1" bs=1M count="$2" conv=fsync status=none; }

small_disks "$unit" a
small_disks $((2 * unit)) b
small_disks $((5 * unit)) c
small_disks $((7 * unit)) d
small_disks $((10 * unit)) e f
start_ring a b c d e
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
wait_until "the buckets are spread" 300 is_balanced
chordfs keep-deleted 0 >/dev/null
mount_ring m a
write_mib first $((2 * unit))
is "holders of a block" "$(chordfs locate /first --json | field "len(j['blocks'][0]['holders'])")" 3

step "nothing moves during a pause, and then no faster than the rate allows"
fails_saying 'at least 1M' chordfs repair-rate 5
# Writing changes the weights a little, and a pause would freeze the moves that follow from that.
pauses_at_rest() { chordfs rebalance resume && is_balanced && chordfs rebalance pause && is_balanced; }
wait_until "no move is left at the pause" 300 pauses_at_rest >/dev/null
is "the rate" "$(chordfs repair-rate 1M/s --json | field "j['bytes_per_second'], j['rebalance_paused']")" "(1048576, True)"
start_node f a
wait_until "the new node is in every table" 300 is_balanced
is "blocks on the new node" "$(blocks_of f)" 0
began=$SECONDS
chordfs rebalance resume
wait_until "status names the bytes and the time to go" 300 holds "j['rebalance_bytes'] > 2**20 * $unit / 2 and (j['seconds_left'] or 0) > 10"
[ "$(block_mib_of f)" -le $((SECONDS - began + 3)) ] || fail "$(block_mib_of f) MiB have moved in $((SECONDS - began)) s at 1 MiB/s"
wait_until "every block has all its replicas meanwhile" 300 holds "j['arcs_all'] == j['arcs'] and j['can_lose'] == 1"
chordfs repair-rate auto
wait_until "the new node has its share" 300 is_balanced

step "what df promises fits"
promised=$(available) written=0
while write_mib "$written" 8 2>"$work/log/full"; do written=$((written + 8)); done
grep -q 'No space' "$work/log/full" || fail "$(cat "$work/log/full")"
may_lose_file m "/$written"
step "df promised $promised MiB, and $written MiB were written"
[ $((10 * written)) -ge $((9 * promised)) ] || fail "that is less than 90 %"
# The last files may lack a replica: a write succeeds while two of its three holders have space.
for ((name = (9 * promised / 10 + 7) / 8 * 8; name <= written; name += 8)); do rm -f "$(at m)/$name"; done
wait_until "all replicas are there" 300 is_balanced
chordfs ring
wait_until "verify is clean" 120 verifies a
fails_saying 'have space for' chordfs leave "$(peer e)"
finish
