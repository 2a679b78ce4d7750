#!/usr/bin/env bash
# One of three disks runs full: whoever writes notices nothing, and with more room that node has everything again.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

small_disks 64 b

start_node a
start_node b a
start_node c a
wait_whole a
mount_ring m a c
m=$(at m)

# Each in a directory, and so an arc, of its own: some of them b leads.
head -c 8000000 /dev/urandom >"$work/kept"
files=$(sized 10 20)
for i in $(seq "$files"); do
  mkdir "$m/$i"
  cp "$work/kept" "$m/$i/kept"
  sync "$m/$i/kept"
done
free=$(df --output=avail -B1M "$work/data/b" | tail -n 1)
[ "$free" -lt 25 ] || fail "$((files * 8)) MB left $free MB free on a disk of 64"
step "$((files * 8)) MB written, and synced, by way of a disk of 64"

for i in $(seq "$files"); do cmp "$work/kept" "$m/$i/kept"; done
for i in $(seq "$files"); do echo "$i" >"$m/$i/small"; mv "$m/$i/small" "$m/small$i"; done
step "and read; small files are made and moved"

fails_saying 'disk full, may lack blocks of' chordfs status --via "$(peer a)"
mount -o remount,size=2g "$work/data/b"
wait_whole a
held=$(find "$work/data/b/blocks" -type f -not -name '.put-*' -printf '%s\n' | awk '{ sum += $1 } END { print sum + 0 }')
[ "$held" -ge $((files * 8000000)) ] || fail "status says that all copies are there, and the node that was full has $held bytes"
chordfs verify --via "$(peer a)" >"$work/log/verify" || fail "chordfs verify: $(tail -n 3 "$work/log/verify")"
stop_node c
for i in $(seq "$files"); do cmp "$work/kept" "$m/$i/kept"; done
step "with more room it has everything"
unmount_ring m
stop_node b
stop_node a
finish
