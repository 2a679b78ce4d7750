#!/usr/bin/env bash
# With -o cache-dir a second pass over more than the mount's memory stays off the network, also after a remount.
# A cache disk that is damaged, full, frozen or gone costs only speed.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

[ "$(id -u)" -eq 0 ] || skip "mounting a cache disk needs root"
arcs=4
files=300
cache=$work/disk/cache
mkdir "$work/disk" "$work/set"
truncate -s 128M "$work/image"
{ mkfs.ext4 -q "$work/image" && mount -o loop "$work/image" "$work/disk"; } 2>/dev/null || skip "no loop device can be mounted here"
thaw() { fsfreeze -u "$work/disk" 2>/dev/null; }
at_end=thaw

head -c $((files * 100000)) /dev/urandom | split -b 100000 - "$work/set/"
head -c 10M /dev/urandom >"$work/set/large"
start_ring a
mount_ring m a
cp -r "$work/set" "$(at m)/"
unmount_ring m

mount_log() { echo "$work/log/mount-m.${runs[mount-m]}.log"; }
has_counts() { [ "$(grep -c 'since the start: ' "$(mount_log)")" -gt "$1" ]; }
fetched() {
  local seen count
  seen=$(grep -c 'since the start: ' "$(mount_log)") || true
  kill -s USR1 "${mount_pid[m]}"
  wait_until "the mount logs its counts" 60 has_counts "$seen"
  count=$(grep 'since the start: ' "$(mount_log)" | tail -n 1 | grep -oE '[0-9]+ blocks asked for') || true
  echo "${count%% *}" | grep . || echo 0
}
mount_cached() {
  [ -z "${mount_pid[m]-}" ] || unmount_ring m
  mount_options=(-o "noatime,cache-size=16M,cache-dir=$cache,cache-dir-size=${1:-100M}")
  mount_ring m a
}
read_all() {
  local name
  for name in $(find "$work/set" -type f -printf '%f\n' | shuf); do
    cmp "$work/set/$name" "$(at m)/set/$name" || fail "$name differs"
  done
}
stays_local() {  # A busy machine may drop some writes of a pass, which the next one makes up for.
  mount_cached "$@"
  read_all
  [ "$(fetched)" -lt $((files / 20)) ]
}
has_logged() { grep -q "$1" "$(mount_log)"; }

step "a later pass finds the blocks on the disk"
mount_cached
read_all
wait_until "a pass stays off the network" 60 stays_local
is "the mode of the cache" "$(stat -c %a "$cache/chordfs-0")" 700

step "damaged files are fetched again"
find "$cache" -type f -exec dd if=/dev/urandom of={} bs=1 seek=5000 count=8 conv=notrunc status=none \;
mount_cached
read_all
[ "$(fetched)" -ge $files ] || fail "only $(fetched) damaged blocks were fetched"
wait_until "the cache is repaired" 60 stays_local

step "a smaller size is kept"
head -c 1M /dev/urandom | tee "$work/set/new" >"$(at m)/set/new"
mount_cached 16M
read_all
unmount_ring m
[ "$(du -sk "$cache/chordfs-0" | cut -f 1)" -le $((16 * 1024 + 8)) ] || fail "the cache takes $(du -sh "$cache")"

step "a full disk"
rm -r "$cache/chordfs-0"
dd if=/dev/zero of="$work/disk/other" bs=1M status=none 2>/dev/null || true
mount_cached
read_all
wait_until "the log names the full disk" 60 has_logged "the disk cache takes no blocks"
rm "$work/disk/other"

step "a frozen disk"
mount_cached
fsfreeze -f "$work/disk"
read_all
wait_until "fusermount3 -u m" 60 unmounted m
thaw
wait "${mount_pid[m]}" || fail "the mount has failed"
unset 'mount_pid[m]'

step "a disk that is unmounted"
mount_cached
wait_until "the cache disk can be unmounted" 60 umount "$work/disk"
read_all
worker=$(server_of m)
kill -s KILL "$worker"
wait_until "the worker ends" 60 gone "$worker"
read_all
is "what is written below its mount point" "$(ls -A "$work/disk")" ""

step "a size far above that of the disk"
mount -t tmpfs -o size=100m none "$work/disk"
mount_cached 200G
has_large_block() { read_all && [ -n "$(find "$cache" -type f -size +900k)" ]; }
wait_until "the mount that creates the directory caches large blocks" 60 has_large_block
wait_until "the cache holds what fits" 120 stays_local 200G
unmount_ring m
umount "$work/disk"

step "a disk that runs out of inodes"
mount -t tmpfs -o size=100m,nr_inodes=200 none "$work/disk"
mount_cached
read_all
unmount_ring m
[ "$(stat -fc %d "$work/disk")" -ge 10 ] || fail "the cache has left $(stat -fc %d "$work/disk") inodes"

step "a directory that cannot be made"
cache=$work/disk/missing/cache
mount_cached
read_all
wait_until "the log names the directory" 60 has_logged "cannot create $cache"
unmount_ring m
fails_saying "lies in the mount itself" "$bin/chordfs-mount" "$(at m)" --via "$(peer a)" -o "cache-dir=$(at m)/cache"
finish
