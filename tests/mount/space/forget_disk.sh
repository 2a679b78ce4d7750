#!/usr/bin/env bash
# A disk with the only replicas of blocks fails. `chordfs disk forget` refuses it, and with --force does not say that it
# may be removed.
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
finish
