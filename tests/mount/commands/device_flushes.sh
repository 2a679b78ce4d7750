#!/usr/bin/env bash
# How often a node's disk flushes its cache, by the counter of a loop device with journalled ext4. Small files share
# flushes only while the writer keeps up with the disk, so only a timed run asserts their budget.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

[ "$(id -u)" -eq 0 ] || skip "mounting a disk needs root"
arcs=4
count=$(sized 300 3000)
truncate -s 4G "$work/image"
{ mkfs.ext4 -q "$work/image" && mount -o loop "$work/image" "$work/data"; } 2>/dev/null || skip "no loop device can be mounted here"
device=$(findmnt -no SOURCE "$work/data")
flushes() { awk '{ print $16 }' "/sys/block/${device#/dev/}/stat"; }
unset CHORDFS_TEST_DIRSYNC
start_ring a
mount_ring m a
mkdir "$(at m)/work"

# budget WHAT MOST CODE: CODE is Python that does `count` operations in the current directory.
budget() {
  local before hundredths
  before=$(flushes)
  (cd "$(at m)/work" && python3 -c "import os; count = $count; $3")
  sync "$(at m)"
  hundredths=$((100 * ($(flushes) - before) / count))
  step "$1: $hundredths flushes for 100"
  [ "$hundredths" -gt 0 ] || fail "the device has counted no flush"
  [ "${CHORDFS_TEST_TIMED-}" != 1 ] || [ "$hundredths" -le "$2" ] || fail "$1: over the budget of $2"
}
budget "files of 30 KB" 150 '[open(str(i), "wb").write(os.urandom(30000)) for i in range(count)]'
budget "synced appends of 32 KiB" 200 'log = os.open("log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
[(os.write(log, os.urandom(32768)), os.fsync(log)) for _ in range(count)]'
finish
