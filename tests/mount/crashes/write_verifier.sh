#!/usr/bin/env bash
# The node of a relaxed ring loses power on a real ext4 while its mount stays up. Each fsync whose changes were lost fails once,
# the mount shows what the ring has, and later writes are synced. A node that is only killed causes no error.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

new_boot() {
  cat /proc/sys/kernel/random/uuid >"$work/boot"
  mount -o loop "$work/disk" "$work/data"
}
# outage crash|power NAME: write_verifier.py ends the node, and goes on when the node is back.
outage() {
  rm -f "$work/down" "$work/back"
  python3 "$here/crashes/write_verifier.py" "$1" "$work" "$2" "${node_pid[a]}" "$bin/chordfs" >"$work/log/outcome" &
  background=($!)
  is_down() { [ -e "$work/down" ] || gone "${background[0]}"; }
  wait_until "the node is ended" 60 is_down
  [ -e "$work/down" ] || fail "the program ended before the outage"
  wait "${node_pid[a]}" 2>/dev/null || true
  if [ "$1" = power ]; then
    may_lose m "/$2"{,/first,/second,/name} "inode $(<"$work/link")"
    wait_until "the disk is unmounted" 60 umount "$work/data"
    new_boot
  fi
  restart_node a
  wait_whole a
  touch "$work/back"
  wait "${background[0]}" || fail "after the outage ($1): see above"
  background=()
  step "$1: $(cat "$work/log/outcome")"
}

isolated || skip "a new boot ID needs a mount namespace"
truncate -s 8G "$work/disk"
mkfs.ext4 -q "$work/disk"
new_boot 2>/dev/null || skip "ext4 in a file cannot be mounted here"
mount --bind "$work/boot" /proc/sys/kernel/random/boot_id
arcs=2
node_options=(--durability relaxed)
start_ring a
mount_ring m a
mount_ring n a

outage crash killed
# The node syncs by itself every 100 ms, so a power cut may come too late to take anything.
for round in $(seq 20); do
  outage power "cut-$round"
  if grep -q 'lost: .*first.*second' "$work/log/outcome"; then break; fi
  [ "$round" -lt 20 ] || skip_part "no power cut has taken both writes"
done

unmount_ring n
unmount_ring m
stop_node a
wait_until "the disk is unmounted" 60 umount "$work/data"
finish
