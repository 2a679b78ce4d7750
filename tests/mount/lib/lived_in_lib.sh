# With CHORDFS_TEST_LIVED_IN=1 lib.sh sources this file, which replaces the new, plain ring of a test by one with a past:
#
# - Three nodes have the store of a release, upgraded: of 1938fd8, or of the one that the variable names in place of 1.
#   Two more have joined. Their disks differ, in three zones.
# - The erasure code 3+2 has just been set, so the old data is being converted.
# - Each mount is made by mount(8), and the test reaches it by a bind mount of /lived/in, which an earlier mount has made.
# - /lived has a quota and a snapshot schedule, and one more mount keeps listing the test's files.
#
# shellcheck shell=bash disable=SC2154,SC2034
# shellcheck source=tests/mount/lib/fstab_lib.sh
. "$here/lib/fstab_lib.sh"
# shellcheck source=tests/released/folder.sh
. "$root/tests/released/folder.sh"

lived_in_release=$CHORDFS_TEST_LIVED_IN
[ "$lived_in_release" != 1 ] || lived_in_release=1938fd8
need_release "$lived_in_release"
lived_in_store=$released_folder/$lived_in_release/store.tar.xz
install_helpers

behind() { echo "$work/behind/$1"; }

start_ring() {
  local names=("$@" lived1 lived2 lived3 lived4) options=("${node_options[@]}") megabytes=(1500 2500 4000 2000 6000) i name
  mkdir "$work/store"
  tar -C "$work/store" -xJf "$lived_in_store"
  cp -a "$work/store/keys" "$CHORDFS_KEYS"
  arcs=
  for i in 0 1 2 3 4; do
    name=${names[i]}
    small_disks "${megabytes[i]}" "$name"
    node_options=("${options[@]}" --zone "zone-$((i % 3))")
    if [ $i -lt 3 ]; then
      cp -a "$work/store/node$i/." "$work/data/$name"
      node_port["$name"]=$((6140 + i))
      start_node "$name"
    else
      start_node "$name" "$1"
    fi
  done
  node_options=("${options[@]}")
  wait_until "the ring has 5 nodes" 60 ring_has "$1" 5
  wait_whole "$1"
  chordfs upgrade --via "$(peer "$1")" >"$work/log/upgrade"
  chordfs coding 3+2 --force --no-wait --via "$(peer "$1")" >>"$work/log/upgrade"

  fstab_mount "$(behind earlier)" "$(peer "$1")"
  mkdir -p "$(behind earlier)/lived/in"
  chordfs quota set "$(behind earlier)/lived" --size 100G --files 10M >/dev/null
  chordfs snapshot "$(behind earlier)/lived" --every 5s --keep 2 >/dev/null
  umount "$(behind earlier)"

  fstab_mount "$(behind onlooker)" "$(via "${names[@]:0:5}")"
  while [ ! -e "$work/stop-looking" ]; do
    find "$(behind onlooker)/lived/in" -maxdepth 3 -printf '%s\n' 2>&1 | head -n 300 >/dev/null || true
    sleep 0.5
  done &
  onlooker=$!
  background+=("$onlooker")
}

tests_top=/lived/in  # The paths of may_lose begin here.
mount_ring() {
  local name=$1 list
  shift
  # "--cache-size 64M -o hard" becomes "cache-size=64M,hard".
  list=$(sed -E 's/(^| )-o ?/,/g; s/(^| )--/,/g; s/ /=/g; s/^,//' <<<"${mount_options[*]}")
  [[ $list = *dirsync* ]] || list+=${list:+,}nodirsync
  fstab_mount "$(behind "$name")" "$(via "$@")" "$list"
  mount_pid["$name"]=$(keeper_at "$(behind "$name")")
  mkdir -p "$(at "$name")"
  mount --bind "$(behind "$name")$tests_top" "$(at "$name")"
}

unmounted() {
  { not_mounted "$(at "$1")" || umount -i "$(at "$1")"; } 2>>"$work/log/unmount" && umount "$(behind "$1")" 2>>"$work/log/unmount"
}

unmount_ring() {
  wait_until "umount $1" 60 unmounted "$1"
  wait_until "mount $1 ends" 60 gone "${mount_pid[$1]}"
  unset "mount_pid[$1]"
}

before_finish() {
  [ -n "${onlooker-}" ] || return 0
  : >"$work/stop-looking"
  wait "$onlooker"
  umount "$(behind onlooker)"
}
