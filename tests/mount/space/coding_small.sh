#!/usr/bin/env bash
# Three nodes with the code 2+1: a full ring is converted, and then takes what df promises. With a node down writes go on
# as replicas, and are coded after its return. A fourth node replaces one that leaves.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

small_disks 128 a b c d
start_hosts a b c
chordfs keep-deleted 0 >/dev/null
mount_ring m a b
head -c 4M /dev/urandom >"$work/contents"
write() { dd if="$work/contents" of="$(at m)/$1" bs=1M conv=fsync status=none; }
written=0
fill() {
  while write "$1-$written" 2>"$work/log/full"; do written=$((written + 4)); done
  grep -q 'No space' "$work/log/full" || fail "$(cat "$work/log/full")"
  may_lose_file m "/$1-$written"
  rm -f "$(at m)/$1-$written"
}
# The blocks of a write that has failed may stay until the next garbage collection.
is_coded() { takes "$1" 150 165; }
reads_whole() {
  local file
  remount_ring m a b
  for file in "$(at m)"/*; do cmp "$work/contents" "$file"; done
}

fill old
step "the ring is full with $written MiB, and is converted"
chordfs coding 2+1
wait_until "the code takes 1.5 times the size" 300 is_coded "$written"
reads_whole

step "with a node down"
wait_until "one node may be lost" 120 holds "(j['data_survives'], j['can_lose']) == (1, 1)"
kill_node c
write meanwhile
written=$((written + 4))
is "the new file" "$(coding_of /meanwhile)" "('off', 2)"
reads_whole
fails_saying 'new blocks get replicas' chordfs status
fails_saying 'enough fragments' chordfs can-stop "$(peer b)"
start_host c
wait_until "the new file is coded" 300 is_coded "$written"
wait_until "all fragments are there" 300 is_calm
is "the new file" "$(coding_of /meanwhile)" "('2+1', 3)"

step "what df promises fits"
remount_ring m a b
promised=$(df -m --output=avail "$(at m)" | tail -n 1) before=$written
fill new
step "df promised $promised MiB, and $((written - before)) MiB were written"
# A node refuses blocks once less than the largest one fits, and the last file is incomplete.
[ $((written - before + 12)) -ge $((promised * 95 / 100)) ] || fail "that is too little"
[ $((written - before)) -le $((promised + 4)) ] || fail "df has promised too little"
fails_saying 'would have space for' chordfs coding off

step "a conversion without space says why it waits, and can be called off"
chordfs coding off --force 2>"$work/log/stalled" &
stalled=$!
background+=("$stalled")
wait_until "the command names the cause" 280 grep -qs 'are full. The conversion is stalled' "$work/log/stalled"
chordfs coding 2+1 --force --no-wait
if wait "$stalled"; then fail "the conversion that was called off has succeeded"; fi
rm "$(at m)"/new-*
wait_until "the fragments of removed files are deleted" 300 is_coded "$before"

step "a node joins, and another leaves"
start_host d a
wait_until "all nodes have joined" 300 ring_has a 4
leave_node c a
wait_until "all fragments are there" 300 is_calm
wait_until "verify is clean" 300 verifies a
reads_whole
finish
