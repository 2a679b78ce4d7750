#!/usr/bin/env bash
# A snapshot keeps a tree as it was, read-only and without copying it; it is restored, taken by a schedule, and leaves
# nothing when it is removed. CHORDFS_TEST_ENTRIES: files in the tree.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

node_options=(--sweep-every 2)
start_ring a b c
export CHORDFS_VIA
CHORDFS_VIA=$(peer b)
chordfs keep-deleted 0
mount_ring m a
mount_ring other c
m=$(at m)
names() { chordfs snapshot ls "$1" --json | field "' '.join(one['name'] for one in j['snapshots'])"; }
as_it_was() {
  same_tree "$work/tree" "$1"
  same_adornments "$work/tree/adorned" "$1/adorned"
}

wide_tree "$work/tree" "${CHORDFS_TEST_ENTRIES:-$(sized 150 1000)}"
adorned_tree "$work/tree/adorned"
head -c 9M /dev/urandom >"$work/tree/large"
cp -a "$work/tree" "$m/"
head -c 9M /dev/urandom >"$m/outside"
sync "$m/outside" "$m/tree/large"
wait_whole a
blocks=$(blocks_of a)
chordfs snapshot "$m/tree" first
is "blocks after a snapshot" "$(blocks_of a)" "$blocks"
fails_saying 'this name' chordfs snapshot "$m/tree" first
fails_saying 'name' chordfs snapshot "$m/tree" a/b
fails_saying 'directory' chordfs snapshot "$m/outside" second
is "what ls -A shows of it" "$(find "$m/tree" -maxdepth 1 -name .snapshots)" ""
is "what .snapshots lists" "$(ls "$(at other)/tree/.snapshots")" first
first=$(at other)/tree/.snapshots/first
step "a snapshot of $(find "$work/tree" | wc -l) objects"

rm -r "$m/tree/crowded" "$m/tree/adorned/dir" "$m/outside"
dd if=/dev/urandom of="$m/tree/large" bs=1M seek=2 count=5 conv=notrunc,fsync status=none
mv "$m/tree/0" "$m/moved_out"
find "$m/moved_out" -type f -exec truncate -s 3 {} +
chmod 700 "$m/tree/adorned"
setfattr -x user.bytes "$m/tree/adorned/holes"
echo new >"$m/tree/new"
chordfs snapshot "$m/tree" second
echo newer >>"$m/tree/new"
as_it_was "$first"
is "a file in the second" "$(cat "$m/tree/.snapshots/second/new")" new
for change in "touch $first/new" "rm $first/large" "chmod 0 $first/large" "mkdir $first/../third" "truncate -s 0 $first/large"; do
  # shellcheck disable=SC2086
  fails_saying 'Read-only file system' $change
done
must_fail "a link out of a snapshot" ln "$first/large" "$(at other)/linked"
step "it stays as it was, and cannot be changed"

outside_is_gone() { [ "$(blocks_of a)" -le "$blocks" ]; }
wait_until "what was removed outside of it makes room" 120 outside_is_gone
kill_all_nodes
for name in a b c; do launch_node $name; done
for name in a b c; do node_serves $name; done
start_node d a
wait_whole a
leave_node a b
remount_ring m d
as_it_was "$m/tree/.snapshots/first"
step "also after trimming, a restart, and a node that took another's place"

chordfs snapshot restore "$m/tree" first --to "$m/copy"
as_it_was "$m/copy"
chordfs snapshot restore "$m/tree" first
as_it_was "$m/tree"
step "restored, beside it and in its place"

# The file has an extent of 100 bytes. In its inode, where it would fit, the holes would count too.
mkdir "$m/full"
for at in 5000 20; do dd if=/dev/urandom of="$m/full/sparse" bs=100 count=1 seek=$at conv=notrunc,fsync status=none; done
truncate -s 2600 "$m/full/sparse"
chordfs quota set "$m/full" --size 100
chordfs snapshot "$m/full" full
rm "$m/full/sparse"
chordfs snapshot restore "$m/full" full
cmp "$m/full/sparse" "$m/full/.snapshots/full/sparse"
chordfs snapshot rm "$m/full" full
step "a sparse file is restored within a quota that it fills"

mkdir "$m/hourly"
chordfs snapshot "$m/hourly" by_hand
must_fail "rmdir of a directory with a snapshot" rmdir "$m/hourly"
chordfs snapshot "$m/hourly" --every 2s --keep 2
scheduled() { [ "$(names /hourly | wc -w)" -eq 3 ]; }
wait_until "the schedule takes snapshots" 120 scheduled
earlier=$(names /hourly)
moved_on() { [ "$(names /hourly)" != "$earlier" ] && scheduled; }
wait_until "the oldest makes way" 120 moved_on
chordfs snapshot "$m/hourly" --every off
[[ $(names /hourly) = by_hand* ]] || fail "the schedule removed a snapshot that was taken by hand"
for name in $(names /hourly); do chordfs snapshot rm /hourly "$name"; done
rmdir "$m/hourly"
step "a schedule keeps the last two"

chordfs snapshot rm "$m/tree" first
is "the second without the first" "$(cat "$m/tree/.snapshots/second/new")" new
forgotten() { [ ! -e "$first/large" ]; }
wait_until "the other mount shows it no more" 60 forgotten
chordfs snapshot rm "$m/tree" second
rm -r "${m:?}"/*
nothing_held() { [ $(($(blocks_of b) + $(blocks_of c) + $(blocks_of d))) -eq 0 ]; }
wait_until "all blocks are gone" 300 nothing_held
wait_until "chordfs verify" 60 verifies b
step "removed snapshots leave nothing"
finish
