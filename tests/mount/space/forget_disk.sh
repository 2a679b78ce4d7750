#!/usr/bin/env bash
# A disk with the only replicas of blocks fails. `chordfs disk forget` refuses it, and with --force does not say that it
# may be removed. A drain ends when its target fails, and the empty mount point of a forgotten disk is not used.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

d=$work/data/disk
small_disks 128 a
small_disks 2048 disk
node_options=(--replicas 1)
start_ring a
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
chordfs disk add "$(peer a)" "$d"
head -c 8M /dev/urandom >"$work/contents"
chordfs put "$work/contents" /file

umount -l "$d"
has_failed() { ! chordfs disk ls "$(peer "$1")" >/dev/null; }
wait_until "the disk counts as failed" 60 has_failed a
fails_saying 'may hold their only replicas' chordfs disk forget "$(peer a)" "$d"
step "the disk with the only replicas is not forgotten"

chordfs disk forget "$(peer a)" "$d" --force | grep -q 'keep the disk' || fail "no warning with --force"
step "with --force it is, and the operator is told to keep it"

stop_node a
node_options=()
d=$work/data/second
small_disks 128 b
small_disks 2048 second
start_ring b c e
CHORDFS_VIA=$(peer b)
chordfs disk add "$(peer b)" "$d"
chordfs put "$work/contents" /file
wait_whole b
stop_node c
stop_node e
umount -l "$d"
wait_until "the disk counts as failed" 60 has_failed b
fails_saying 'does not answer' chordfs disk forget "$(peer b)" "$d"
restart_node c
restart_node e
wait_until "the disk is forgotten" 60 chordfs disk forget "$(peer b)" "$d"
step "while nodes are down it is unknown what other replicas exist, and the disk is not forgotten"

for name in b c e; do stop_node $name; done
d=$work/data
small_disks 64 f
small_disks 2048 source target
node_options=(--replicas 1 --data "$d/source")
start_ring f
CHORDFS_VIA=$(peer f)
head -c 48M /dev/urandom | chordfs put - /file
chordfs disk add "$(peer f)" "$d/target"
chordfs repair-rate 1M
fails_saying 'add a disk' timeout 300 "$bin/chordfs" disk drain "$(peer f)" "$d/source" &
drain=$!
is_draining() { chordfs disk ls "$(peer f)" | grep draining >/dev/null; }
wait_until "the drain has begun" 60 is_draining
mkdir "$d/unplugged"
mount --bind "$d/target" "$d/unplugged"
umount -l "$d/target"
wait_until "the disk counts as failed" 60 has_failed f
chordfs repair-rate 100M
wait $drain
step "a drain ends when only the half of the first disk is left that is kept for metadata"

chordfs disk forget "$(peer f)" "$d/target" --force
[ "$(blocks_of unplugged)" -eq 0 ] || no_verify "the drain had moved a block to the disk that was given up"
stop_node f
node_options+=(--data "$d/target")
if [ "$(stat -c %d "$d/target")" = "$(stat -c %d /)" ]; then
  restart_node f
  is "what is under the mount point" "$(ls -A "$d/target")" ""
  stop_node f
fi
small_disks 2048 target
restart_node f
chordfs disk ls "$(peer f)" | grep "active .*$d/target" >/dev/null || fail "the new disk is not used"
step "a start takes a new disk in the place of a forgotten one, but not its empty mount point"
finish
