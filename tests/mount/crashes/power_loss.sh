#!/usr/bin/env bash
# Three nodes and their mount lose power at once, on a real ext4 and a real XFS: the processes are killed, and the file system is
# shut down with all that it has not written yet. Every file for which fsync had returned is there afterwards.
# Then a whole machine with Linux 6.1 and btrfs is switched off (power_loss_guest.sh).
# CHORDFS_TEST_ROUNDS: how often on each.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/acknowledged_lib.sh
. "$here/lib/acknowledged_lib.sh"

mount_disk() { mount -o loop "$work/disk" "$work/data"; }
# FS_IOC_SHUTDOWN, without a flush of the journal.
cut_power() { python3 -c 'import fcntl, os, sys; fcntl.ioctl(os.open(sys.argv[1], 0), 0x8004587D, b"\2\0\0\0")' "$work/data"; }

[ "$(id -u)" -eq 0 ] || skip "mounting a disk needs root"
for kind in ext4 xfs; do
  rm -f "$work/disk"
  truncate -s 8G "$work/disk"
  "mkfs.$kind" -q "$work/disk"
  mount_disk 2>/dev/null || { skip_part "$kind in a file cannot be mounted here"; continue; }
  start_ring a b c
  wait_whole a
  mount_ring m a
  for round in $(seq "${CHORDFS_TEST_ROUNDS:-1}"); do
    manifest=$work/manifest-$kind-$round
    acknowledge write "$(at m)/$round" "$manifest" "$work/stop" "$round" >"$work/log/writer" 2>&1 &
    writer=$!
    background=("$writer")
    wait_until "files are written and synced" 300 enough "$manifest" $(($(sized 15 40) + round)) "$writer"
    running "$writer" || fail "the writer ended before anything happened: $(cat "$work/log/writer")"
    kill_all_nodes
    cut_power
    kill_mount m
    wait "$writer" || true
    background=()

    wait_until "the disk is unmounted" 60 umount "$work/data"
    mount_disk
    for name in a b c; do launch_node "$name"; done
    for name in a b c; do node_serves "$name"; done
    wait_whole a
    mount_ring m b
    checked=$(acknowledge check "$(at m)/$round" "$manifest") || fail "$kind: acknowledged and not there: see above"
    step "$kind: all $checked acknowledged files are there"
  done
  unmount_ring m
  for name in a b c; do stop_node "$name"; done
  wait_until "the disk is unmounted" 60 umount "$work/data"
  rm -rf "$work/notes" "$work/keys"
  node_port=()
done

# The rest tests Linux 6.1, which a test of another system's libraries need not repeat.
if [ -n "${CHORDFS_TEST_THIS_KERNEL_ONLY-}" ]; then finish; exit; fi
rm -f "$work/disk"
truncate -s 1G "$work/disk"
mkfs.btrfs -q "$work/disk" >/dev/null
for _ in write check; do
  CHORDFS_OLD_KERNEL_DISK=$work/disk "$here/posix/old_kernel.sh" power_loss_guest | tee "$work/log/guest" ||
    { grep -q '^skipped: ' "$work/log/guest" && skip_part "btrfs needs user-mode-linux"; }
done
[ -e "$work/log/skipped" ] || grep -q 'all acknowledged files are there' "$work/log/guest" || fail "the node's data is gone"
finish
