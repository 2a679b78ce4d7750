#!/usr/bin/env bash
# A mount as the upper layer of overlay mounts, as containers have it: the same work as with a layer on the disk, the same
# tree afterwards, also once it is mounted anew.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
[ "$(id -u)" -eq 0 ] || skip "only root mounts overlays"
grep -qw overlay /proc/filesystems || modprobe overlay 2>/dev/null || skip "this kernel has no overlay"

start_ring a
mount_ring m a
lower=$work/lower
mkdir -p "$lower/dir/sub" "$lower/kept" "$work/native"
for file in file gone dir/f dir/sub/x kept/k; do echo "$file" >"$lower/$file"; done
install -o 1234 /dev/null "$lower/listed"
setfacl -m u:77:rw "$lower/listed"

overlay() {  # overlay LAYERS MERGED
  mkdir -p "$1/upper" "$1/work" "$2"
  mount -t overlay overlay -o "lowerdir=$lower,upperdir=$1/upper,workdir=$1/work" "$2"
}
use() (
  cd "$1"
  echo more >>file
  mv file renamed
  rm gone
  rm -r dir/sub
  mkdir -p dir/sub a/b
  echo new >dir/sub/y
  mv a c
  mv dir/f dir/g
  ln dir/g hard
  chmod 600 kept/k
  setfattr -n user.name -v value kept/k
  setpriv --reuid 1234 --regid 1234 --clear-groups sh -c 'echo more >>listed'
  echo secret >closed
  setfacl -m g::---,o::--- closed
  if setpriv --reuid 1234 --regid 1234 --clear-groups cat closed 2>/dev/null; then fail "setfacl has not closed a file"; fi
  if full_size; then cp -r /usr/include/linux headers; else mkdir headers && cp -r /usr/include/linux/{can,usb} headers; fi
  rm -r headers/can
  find . -exec touch -hd '2020-01-01 UTC' {} +
)

for side in "$work/native" "$(at m)"; do
  merged=$work/merged.$(basename "$side")
  overlay "$side" "$merged" || fail "cannot mount an overlay on $side"
  use "$merged" || fail "work in an overlay on $side"
done
same_tree "$work/merged.native" "$work/merged.m"
same_adornments "$work/merged.native" "$work/merged.m"
step "an overlay on the mount is as one on the disk"
for side in "$work/native" "$(at m)"; do
  merged=$work/merged.$(basename "$side")
  umount "$merged"
  overlay "$side" "$merged" || fail "cannot mount the overlay on $side again"
done
same_tree "$work/merged.native" "$work/merged.m"
step "and so it is when it is mounted again"
umount "$work/merged.native" "$work/merged.m"
finish
