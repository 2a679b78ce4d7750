#!/usr/bin/env bash
# Every disk of a ring runs full: by large files, by small ones, by another program. Writers hear ENOSPC and nothing else
# suffers: whatever makes room works, and nobody is taken for dead.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

small_disks 96 a b c
start_ring a b c
wait_whole a
mount_ring m a b c
m=$(at m)
may_lose m /again '/[1-4]/*'

says_full() {
  chordfs status --via "$(peer a)" >"$work/log/full" 2>&1 || true
  grep -q 'disk full' "$work/log/full"
}
nobody_is_suspect() {
  grep -q '3 up, 0 suspect, 0 down' "$work/log/full" || fail "nodes that run are told as: $(cat "$work/log/full")"
  if grep -q 'chordfs recover' "$work/log/full"; then fail "what helps is told as: $(cat "$work/log/full")"; fi
}
fill() {  # With files that are synced one by one, until the first that finds no room.
  local file
  mkdir -p "$m/large"
  for file in "$m/large"/{1..50}; do
    dd if="$work/kept" of="$file" bs=4M count=1 conv=fsync status=none 2>"$work/log/dd" || break
  done
  may_lose_file m "${file#"$m"}"
  grep -q 'No space left on device' "$work/log/dd" || fail "a full ring is told as: $(cat "$work/log/dd")"
}
stays_full() {  # What was written over goes a moment later, and makes room for another file.
  says_full || { fill && false; }
}
take_last_byte() { cat /dev/zero >"$work/data/$1/not_ours" 2>/dev/null || true; }
others_lead() {  # The node leads no arc, and no leader has changed for two seconds.
  local before
  before=$(arcs_led "$1")
  sleep 2
  [[ $before == "0 "* && $before == "$(arcs_led "$1")" ]]
}
arcs_led() {  # This prints the number of arcs that each node leads, the named one first.
  chordfs ring --via "$(peer "$1")" --json | python3 "$here/lib/ring_facts.py" arcs "${node_port[$1]}" "${node_port[@]}"
}
writes() { head -c 4000000 "$work/kept" 2>/dev/null >"$m/again" && sync "$m/again" 2>/dev/null; }

head -c 8000000 /dev/urandom >"$work/kept"
cp "$work/kept" "$m/kept"
sync "$m/kept"
take_last_byte a
# An election cannot end once two disks are full, so the next disk waits for those that the first one causes.
wait_until "the other nodes lead all arcs" 60 others_lead a
take_last_byte b
take_last_byte c
wait_until "chordfs status says that disks are full" 60 says_full
sleep 3  # More than the silence after which a node is suspect.
says_full || fail "status tells of no full disk any more"
nobody_is_suspect
cmp "$work/kept" "$m/kept"
sleep 8  # The mount tries to return its idle delegations now, and no disk takes that.
cmp "$work/kept" "$m/kept"
ls -l "$m" >/dev/null
rm "$work"/data/[abc]/not_ours
wait_until "there is room again" 60 writes
step "another program left no room at all, and went: all goes on without a restart"

mkdir "$m/empty"
for name in truncated by_command; do head -c 5000000 /dev/zero >"$m/$name"; done
sync "$m"/*
fill
wait_until "chordfs status says that disks are full" 60 stays_full
nobody_is_suspect
for name in a b c; do
  [ "$(grep -c 'disk is full' "${node_log[$name]}")" -le 1 ] || fail "node $name says more than once that it is full"
done
grep -q 'disk is full' "${node_log[@]}" || fail "no node says in its log that its disk is full"
step "full of large files: status and logs say so"
truncate -s 1000 "$m/truncated"
rmdir "$m/empty"
chordfs rm --via "$(peer b)" /by_command
rm -r "$m/large"
wait_until "there is room again" 60 writes
rm "$m/again"
step "truncate, rmdir, chordfs rm and rm make room"

# What was deleted goes bit by bit.
emptied() { [ "$(df --output=avail -B1M "$m" | tail -n 1)" -ge 12 ]; }
wait_until "df counts the room of the deleted files" 60 emptied
mkdir "$m"/{1..4}
made=$(python3 "$here/space/fill_small.py" "$m"/{1..4})
says_full || true
nobody_is_suspect
step "full of $made"
rm -r "$m"/{1..4}
wait_until "there is room again" 60 writes
step "all are removed, and there is room again"

rm "$m/again"
fill
start_node d a
wait_until "a new node makes room" 120 writes
step "full again, and a new, empty node helps"

finish
