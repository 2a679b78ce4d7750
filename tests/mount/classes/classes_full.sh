#!/usr/bin/env bash
# A full class holds what df has promised, and gives ENOSPC. Writers and the trash on other disks do not notice.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"
# shellcheck source=tests/mount/lib/classes_lib.sh
. "$here/lib/classes_lib.sh"

two_disks 256 1024 a b c
start_hosts a b c
tag_disks a b c
chordfs class create fast --disks ssd
chordfs class create slow --disks hdd
mount_ring m a b c
m=$(at m)
mkdir "$m"/{db,archive}
chordfs class set /db fast
chordfs class set /archive slow
head -c 8M /dev/urandom >"$work/contents"
store() { dd if="$work/contents" of="$m/$1" bs=1M conv=fsync status=none; }
for file in db/removed archive/removed; do
  store $file
  rm "$m/$file"
done
has_df() { [ "$(df --output=size -B1M "$m/db" | tail -n 1)" -le 256 ]; }
wait_until "df shows the class" 60 has_df
promised=$(df --output=avail -B1M "$m/db" | tail -n 1)

step "absent disks are no shortage of space"
for name in b c; do mount -t tmpfs none "$d/$name.disk-hdd"; done
store archive/during &
background+=($!)
has_failed_disks_or_written() { has_failed_disks 2 || gone "${background[-1]}"; }
wait_until "the disks count as failed" 120 has_failed_disks_or_written
sleep 2
for name in b c; do umount "$d/$name.disk-hdd"; done
wait "${background[-1]}" || fail "the writer has not waited for the disks"
wait_until "the disks are back" 120 has_failed_disks 0

step "the class fills up beside a writer of another"
mkdir "$m/archive/work"
ln -s "$m/archive/work" "$work/mnt/slow"
start_probe beside slow 60
fails_saying 'No space' fallocate -l 400M "$m/db/reserved"
fallocate -l 400M "$m/archive/reserved"
rm "$m/archive/reserved"
may_lose m '/db/*' 'inode *'
count=0
while store "db/$count" 2>"$work/log/full"; do count=$((count + 1)); done
grep -q 'No space' "$work/log/full" || fail "$(cat "$work/log/full")"
step "df has promised $promised MiB, and $((count * 8)) MiB fit"
[ $((count * 8 * 10)) -ge $((promised * 9)) ] || fail "less than 90 % fit"
lies_only_on 1 ssd || fail "the class has spilled"
store archive/later
stop_probe beside
is_called_full() {
  dd if="$work/contents" of="$m/db/rest$((count++))" bs=1M count=1 conv=fsync status=none 2>/dev/null || true
  status_text | contains 'class fast is full'
}
wait_until "status names the class" 60 is_called_full

step "only the trash of the full disks has given way"
fails_saying 'in the trash' chordfs restore /db/removed
chordfs restore /archive/removed
cmp "$m/archive/removed" "$work/contents"

step "files that do not fit stay where they are, and can be written"
mkdir "$m/archive/large"
for file in 1 2 3 4; do store archive/large/$file; done
chordfs class set /archive/large fast --dry-run 2>&1 | contains 'class fast has only'
# The blocks of the file that did not fit are being freed, so there may be space for a block again.
fails_saying 'class fast \(is full\|has too little\)' chordfs class set /archive/large fast
for file in 1 2 3 4; do
  cmp "$m/archive/large/$file" "$work/contents"
  store archive/large/$file
done
chordfs class unset /archive/large

step "a restore that does not fit into the class changes nothing"
chordfs snapshot /archive/large before
chordfs mkdir /db/restored
fails_saying 'class fast has only.*Nothing was changed' chordfs snapshot restore /archive/large before --to /db/restored/large
chordfs snapshot rm /archive/large before

step "moving files away makes space"
chordfs class set /db slow
mkdir "$m/again"
chordfs class set /again fast
wait_until "the class takes files again" 120 store again/file
cmp "$m/db/0" "$work/contents"

step "a file that is larger than the free space does not begin to move"
mkdir "$m/archive/huge"
chordfs class set /archive/huge default
head -c 270M /dev/zero | dd of="$m/archive/huge/file" bs=1M iflag=fullblock conv=fsync status=none
mkdir "$m/archive/huge/later"
store archive/huge/later/file
fails_saying 'class fast has too little' chordfs class set /archive/huge fast
is "the blocks of a smaller file" "$(classes_of_file /archive/huge/later/file)" fast
is "the blocks of the file" "$(classes_of_file /archive/huge/file)" default
rm -r "$m/archive/huge"

step "a shortage on all other disks leaves the trash of the first ones alone"
chordfs class create small --disks meta
mkdir "$m/small"
chordfs class set /small small
dd if="$work/contents" of="$m/small/removed" bs=1M count=1 conv=fsync status=none
rm "$m/small/removed"
# The removed large file had the default class, so it may have taken most of an ssd.
for disk in "$d"/?.disk-*; do
  surplus=$(($(df --output=avail -BM "$disk" | tr -dc 0-9) - 70))
  [ $surplus -le 0 ] || fallocate -l "${surplus}M" "$disk/filler"
done
may_lose m '/plain*'
store plain-removed
rm "$m/plain-removed"
count=0
while store "plain$count" 2>/dev/null; do count=$((count + 1)); done
must_fail "a further write" store plain
chordfs restore /small/removed
fails_saying 'in the trash' chordfs restore /plain-removed
rm -f "$d"/*/filler

step "a file stays if it would outgrow the disks that it is on"
for name in single twin; do chordfs class create $name --disks ssd --replicas 1 --force; done
mkdir "$m/single"
chordfs class set /single single
has_space() { [ "$(class_field single bytes_free)" -ge $((200 << 20)) ]; }
wait_until "the fillers' space is free" 60 has_space
# The blocks of the purged trash may still be leaving, so the file grows until the free space is well below its size.
grows_large() {
  dd if=/dev/zero of="$m/single/file" bs=1M count=16 oflag=append conv=notrunc,fsync status=none
  [ $(($(class_field single bytes_free) * 2)) -lt "$(stat -c %s "$m/single/file")" ]
}
wait_until "the file takes most of the space" 120 grows_large
fails_saying 'class fast has too little' chordfs class set /single fast
chordfs snapshot /single before
fails_saying 'class twin has too little' chordfs class set /single twin
is "the blocks of the file" "$(classes_of_file /single/file)" single
finish
