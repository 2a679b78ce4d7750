# A test sources this file after lib.sh to mount and unmount as /etc/fstab does, through mount(8) and umount(8).
# shellcheck shell=bash disable=SC2154

# The helpers appear in /sbin of the test's own mount namespace, in a copy that links to the machine's programs.
install_helpers() {
  isolated || skip "installing the helpers of mount(8) needs a mount namespace"
  local sbin
  sbin=$(realpath /sbin)
  mkdir "$work/sbin"
  mount --bind "$sbin" "$work/sbin"
  mount -t tmpfs none "$sbin"
  find "$work/sbin" -mindepth 1 -maxdepth 1 -type l -exec cp -d -t "$sbin" {} + -o -exec ln -s -t "$sbin" {} +
  ln -sf "$bin/chordfs-mount" "$sbin/mount.fuse.chordfs"
  ln -sf "$bin/chordfs-mount" "$sbin/mount.chordfs"
  ln -sf "$bin/chordfs-mount" "$sbin/umount.fuse.chordfs"
}

# fstab_mount POINT NODES [OPTION,...]
fstab_mount() {
  local log
  new_log "mount-$(basename "$1")"
  mkdir -p "$1"
  CHORDFS_TEST=$work mount -t fuse.chordfs "$2" "$1" -o "log-file=$log,${3:-nodirsync}"
}

# keeper_at POINT prints the process that keeps this mount.
keeper_at() {
  local pid
  for pid in $(marked "$work"); do
    if grep -qsx chordfs-keeper "/proc/$pid/comm" && grep -qszxF "$1" "/proc/$pid/cmdline"; then echo "$pid"; fi
  done
}
