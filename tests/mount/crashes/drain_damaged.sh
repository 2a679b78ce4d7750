#!/usr/bin/env bash
# A disk has the only replica of a block. A moment without file descriptors does not mark it. A real mark shows in
# `status`, holds up drain and forget, and goes when the block can be read again.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

small_disks 300 a
small_disks 8000 old new
old=$work/data/old
arcs=8
node_options=(--replicas 1)
start_ring a
node=$(peer a)
export CHORDFS_VIA=$node
chordfs disk add "$node" "$old"
mount_ring m a
head -c 500K /dev/urandom >contents
dd if=contents of="$(at m)/file" bs=1M conv=fsync status=none
is "blocks on the disk" "$(blocks_of old)" 1
block=$(find "$old/blocks" -type f)

# The mount is connected already, which a new command could not be.
limit=$(prlimit -p "${node_pid[a]}" --nofile -o SOFT --noheadings)
prlimit -p "${node_pid[a]}" --nofile=3:
dd if="$(at m)/file" bs=1M iflag=direct status=none | cmp - contents &
background=($!)
sleep 1
prlimit -p "${node_pid[a]}" --nofile=$((limit)):
wait "${background[0]}" || fail "the reader saw an error"
background=()
must_fail "a report of damage" grep -E 'is damaged|has failed' "${node_log[a]}"
step "a read waits while the node has no descriptors"

mv "$block" aside
must_fail "reading a missing block" chordfs cat /file
status_text | contains '1 block file is marked as damaged' || fail "status does not count the mark"
chordfs disk add "$node" "$work/data/new"
if full_size; then fails_saying 'still holds 1 damaged' chordfs disk drain "$node" "$old"; fi
chordfs disk drain "$node" "$old" --no-wait
chordfs disk ls | contains 'damaged blocks: 1' || fail "disk ls does not count the mark"
fails_saying '1 damaged blocks' chordfs disk forget "$node" "$old"
step "a disk with a marked block is not forgotten"

cp aside "$block"
wait_until "the disk is drained" 120 chordfs disk drain "$node" "$old"
chordfs disk forget "$node" "$old"
chordfs cat /file | cmp - contents || fail "the file is lost"
step "the block has moved once it could be read again"
finish
