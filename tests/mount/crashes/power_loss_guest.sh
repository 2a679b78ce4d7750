#!/usr/bin/env bash
# power_loss.sh runs this twice under the old kernel, on one btrfs. The first run fsyncs files through a mount and switches
# the machine off. The second finds them whole.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

# The file system's own periodic commit must not come between.
mount -t btrfs -o commit=300 /dev/ubda "$work/data"
export CHORDFS_KEYS=$work/data/keys
contents() { seq "$1" $(($1 * 40000)); }
written=
[ ! -d "$work/data/a" ] || written=yes
arcs=1 node_port[a]=6000
start_node a
mount_ring m a
if [ -z "$written" ]; then
  for number in 1 2 3 4; do contents $number | dd of="$(at m)/$number" bs=1M iflag=fullblock conv=fsync status=none; done
  step "btrfs: four files are synced"
  echo "old kernel: ended with 0"
  echo o >/proc/sysrq-trigger
  sleep 60
fi
for number in 1 2 3 4; do contents $number | cmp - "$(at m)/$number"; done
step "btrfs: all acknowledged files are there"
finish
