#!/usr/bin/env bash
# Repair stays within a node's capacity, leaves writers space, and spares the trash. The alert on a last replica sees blocks.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

arcs=8
host_options=(--evict-after 3)
# The trash is rightly purged if two nodes are nearly full and none is missing. So d is large and takes a third off the others.
small_disks 160 a b c
small_disks 400 d
start_hosts a b c d
put_random letter 100K
put_random file 60M
chordfs rm /letter
wait_until "all replicas exist" 300 is_calm

step "one short disk does not purge the trash"
weight=$(ring_field c weight)
head -c 160M /dev/zero >"$work/data/c/foreign" 2>/dev/null || true
truncate -s -30M "$work/data/c/foreign"
for name in one two; do put_random "$name" 1M; done
sleep 3
chordfs trash / | contains letter
rm "$work/data/c/foreign"
has_its_weight() { [ "$(ring_field c weight)" -ge $((weight * 9 / 10)) ]; }
wait_until "the disk counts in full again" 300 has_its_weight
wait_until "all replicas exist" 300 is_calm
put_random rest 60M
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
chordfs rm /file /rest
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
chordfs rm /large || true

step "the weight of a disk with few inodes stays as small files fill it"
mkdir "$work/data/e"
mount -t tmpfs -o size=1g,nr_inodes=600 none "$work/data/e"
start_host e a
has_blocks() { [ "$(blocks_of e)" -ge 40 ]; }
weight=$(ring_field e weight)
mkdir "$work/small"
head -c $((120 * 24))K /dev/urandom | split -b 24K - "$work/small/"
chordfs put -r "$work/small" /small >/dev/null
wait_until "the node has its share" 300 has_blocks
change=$((100 * $(ring_field e weight) / weight - 100))
[ "${change#-}" -le 3 ] || fail "the weight has changed by $change %"

step "two subvolumes of one btrfs count once"
mkdir "$work/btrfs"
truncate -s 2G "$work/image"
if mkfs.btrfs -q "$work/image" >/dev/null 2>&1 && mount -o loop "$work/image" "$work/btrfs" 2>/dev/null; then
  for name in one two; do
    btrfs -q subvolume create "$work/btrfs/$name"
    chordfs disk add "$(peer a)" "$work/btrfs/$name"
  done
  [ "$(ring_field a weight)" -le $((2200 << 20)) ] || fail "the node's weight is $(ring_field a weight)"
else
  skip_part "btrfs cannot be mounted here"
fi
finish
