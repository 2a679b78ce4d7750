#!/usr/bin/env bash
# Nodes whose records are in hundreds of tables, as after years: everything is found, before and after they start anew.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

export CHORDFS_TABLE_BYTES=16384
tables() { find "$work/data/$1/records" -ignore_readdir_race -name '*.sst' | wc -l; }

start_ring a b c
mount_ring ring a b
top=$(at ring)/tree

step "files come, some go, some are written again"
files=$(sized 8 25) wanted=$(sized 100 300)
mkdir "$work/native"
for ((i = 0; i < 30; ++i)); do
  mkdir "$work/native/$i"
  for ((j = 0; j < files; ++j)); do head -c $((j * 600 + i)) /dev/urandom >"$work/native/$i/file-$j"; done
done
cp -a "$work/native" "$top"
rm -r "$work"/native/1? "$top"/1?
for i in 2 5 20 29; do
  date >"$work/native/$i/file-7"
  cp -a "$work/native/$i/file-7" "$top/$i/file-7"
done
# How many tables that gives depends on how far the logs were cut, so more files come until there are enough.
enough() { [ "$(tables a)" -ge "$wanted" ] && [ "$(tables b)" -ge "$wanted" ] && [ "$(tables c)" -ge "$wanted" ]; }
for ((i = 0; i < 200; ++i)); do
  if enough; then break; fi
  mkdir "$work/native/more-$i"
  head -c 400000 /dev/urandom | split -b 16000 - "$work/native/more-$i/"
  cp -a "$work/native/more-$i" "$top/"
done
touch -r "$work/native" "$top"
same_tree "$work/native" "$top"

step "all nodes start anew"
unmount_ring ring
for node in a b c; do stop_node "$node"; done
for node in a b c; do
  count=$(tables "$node")
  step "node $node has $count tables"
  [ "$count" -ge 64 ] || fail "too few tables to try anything"
done
launch_node a
launch_node b a
launch_node c a
for node in a b c; do node_serves "$node"; done
mount_ring ring b
same_tree "$work/native" "$top"

step "and are written to"
cp -a "$work/native/2" "$work/native/again"
cp -a "$work/native/2" "$top/again"
touch -r "$work/native" "$top"
wait_whole a
remount_ring ring c
same_tree "$work/native" "$top"
chordfs verify --via "$(peer a)"

unmount_ring ring
finish
