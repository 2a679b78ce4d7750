#!/usr/bin/env bash
# An arm64 node serves beside two x86-64 nodes under the code 2+1. Each architecture opens the store of the other, and rebuilds
# the other's fragments byte for byte.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../mount/lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"
# shellcheck source=tests/packaging/arm64/lib.sh
. "$root/tests/packaging/arm64/lib.sh"

arcs=8
# A write for which the emulated node is too slow also gets replicas. is_calm would wait until those are deleted.
settle() {
  wait_until "all fragments are there" 300 holds "j['arcs_all'] == j['arcs'] and j['bytes_left'] == 0"
  wait_until "verify is clean" 300 verifies a
}
# Each file is one block. There are so many that every node gets data and parity. Bytes over 127 in their names would show
# a hash or an order that depends on the sign of char.
write_files() {
  local number file
  mkdir -p "$work/files/$1" "$(at m)/$1"
  for number in {100..147}; do
    printf -v file '%s/%b%s' "$1" "\\x$(printf %x "$number")" größe
    head -c $((number * 1501)) /dev/urandom >"$work/files/$file"
    dd if="$work/files/$file" of="$(at m)/$file" bs=1M conv=fsync status=none
  done
  wait_until "the files are coded" 300 is_coded
  settle
}
fragments_of() { find "$work/data/$1/blocks" -ignore_readdir_race -type f -name '210*' "${@:2}"; }
is_coded() { [ "$(fragments_of c | wc -l)" -ge "$(find "$work/files" -type f | wc -l)" ]; }
reads_whole() {
  remount_ring m c
  diff -r "$work/files" "$(at m)"
}
# is_repaired NODE damages all its fragments. It is the other nodes that decode and encode them again.
is_repaired() {
  local file
  fragments_of "$1" -name '2102*' | contains . || fail "$1 has no parity"
  fragments_of "$1" -name '210[01]*' | contains . || fail "$1 has no data"
  fragments_of "$1" -exec sha256sum {} + >"$work/log/sound"
  fragments_of "$1" | while read -r file; do printf damage | dd of="$file" bs=1 seek=20000 conv=notrunc status=none; done
  settle
  sha256sum --quiet --check "$work/log/sound" || fail "the rebuilt fragments of $1 differ"
}

step "x86-64 nodes encode, and an arm64 node rebuilds their fragments"
start_hosts a b c
chordfs coding 2+1 >/dev/null
mount_ring m c
write_files first
stop_node c
on_arm64 start_host c
settle
is_repaired a
is_repaired b
[ "$(metric chordfs_decodings_total c)" -gt 0 ] || fail "the arm64 node has not decoded"

step "the mixed ring encodes, and the x86-64 nodes rebuild"
write_files second
is_repaired c
adorned_tree "$work/adorned"
cp -a "$work/adorned" "$(at m)/adorned"
remount_ring m c
same_tree "$work/adorned" "$(at m)/adorned"
same_adornments "$work/adorned" "$(at m)/adorned"
rm -r "$(at m)/adorned"
settle

step "without an x86-64 node, every read and write needs the arm64 node"
kill_node b
reads_whole
head -c 3M /dev/urandom >"$work/files/größer"
on_arm64 chordfs put "$work/files/größer" /größer >/dev/null
on_arm64 chordfs cat /first/xgröße | cmp - "$work/files/first/xgröße"
start_host b
settle
wait_until "the arm64 command finds the ring clean" 300 on_arm64 verifies c

step "an x86-64 node recovers the store of the killed arm64 node, and a new arm64 node joins"
kill_node c
start_host c
settle
reads_whole
unmount_ring m
on_arm64 start_host d a
wait_until "the arm64 node has joined" 300 ring_has a 4
leave_node b a
settle
mount_ring m d
diff -r "$work/files" "$(at m)"
finish
