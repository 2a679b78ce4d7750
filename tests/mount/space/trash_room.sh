#!/usr/bin/env bash
# The trash counts as free, and gives way: many times the disks' size is written and removed without an error.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

disk_mb=$(sized 128 256) file_mb=$(sized 20 60) rounds=$(sized 7 8)
small_disks "$disk_mb" a b c
start_ring a b c
wait_whole a
mount_ring m a b c
m=$(at m)
free_mb() { df --output=avail -B1M "$m" | tail -n 1; }
head -c "${file_mb}M" /dev/urandom >"$work/file"

at_first=$(free_mb)
dd if="$work/file" of="$m/file" bs=1M conv=fsync status=none
counted() { [ "$(free_mb)" -le $((at_first - file_mb + 5)) ]; }
wait_until "df counts a file" 60 counted
rm "$m/file"
free_again() { [ "$(free_mb)" -ge $((at_first - 8)) ]; }
wait_until "df counts a removed file as free" 60 free_again
chordfs restore "$m/file"
cmp "$work/file" "$m/file"
rm "$m/file"
step "a removed file is free in df, and can be restored"

for round in $(seq "$rounds"); do
  dd if="$work/file" of="$m/$round" bs=1M conv=fsync status=none || fail "no room in round $round"
  rm "$m/$round"
done
fails_saying 'in the trash' chordfs restore "$m/1"
step "$((rounds * file_mb)) MB went through disks of $disk_mb; the oldest have left the trash"
finish
