#!/usr/bin/env bash
# A container's user 0 can neither restart nor trace the mount that its volume comes from, nor change a read-only volume.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
isolated || skip "containers need root"

without_capabilities() { setpriv --bounding-set -all --inh-caps -all "$@"; }
privileged() { unshare --pid --fork --mount-proc "$@"; }
container() { privileged setpriv --bounding-set -all --inh-caps -all "$@"; }
in_user_namespace() { unshare --user --map-root-user "$@"; }
replace=("$bin/chordfs-mount" --replace)
# Linux passes FS_IOC32_SETFLAGS of a 64-bit program on unchecked.
set_nodump=(python3 -c 'import fcntl, sys; fcntl.ioctl(open(sys.argv[1]), 0x40046602, bytes([0x40, 0, 0, 0]))')

start_node a
mount_ring m a
m=$(at m)
mkdir "$m/data" volume
touch "$m/data/file"
mount --bind -o ro "$m/data" volume
server=$(server_of m)
for caller in container without_capabilities in_user_namespace; do
  for point in volume "$m"; do fails_saying 'only root and the user who mounted' $caller "${replace[@]}" "$point"; done
  fails_saying 'only root and the user who mounted' $caller "$bin/chordfs" trace volume --for 1
done
is "the mount's worker" "$(server_of m)" "$server"
privileged "$bin/chordfs" trace volume --for 1 >/dev/null 2>&1 || fail "a privileged container cannot trace"
privileged "${replace[@]}" "$m"
[ "$(server_of m)" != "$server" ] || fail "a privileged container cannot replace the program"
step "only real root restarts and traces the mount"

fails_saying 'Inappropriate ioctl' container "${set_nodump[@]}" volume/file
fails_saying 'Read-only file system' without_capabilities "${set_nodump[@]}" volume/file
must_fail "a flag was set through a read-only volume" contains '^[^ ]*d' <(lsattr "$m/data/file")
umount volume
step "a read-only volume keeps its flags"

mkdir -p inner "$m/top/data"
touch "$work/log/inner"
unshare --pid --fork --mount-proc "$bin/chordfs-mount" "$work/inner" --via "$(peer a)" --subdir /top -f >"$work/log/inner" 2>&1 &
background+=($!)
launcher=$!
wait_until "the mount in a container serves" 60 grep -q 'serving' "$work/log/inner"
keeper=$(pgrep -P "$launcher")
outside() { nsenter --target "$keeper" --mount unshare --mount-proc "$@"; }
nsenter --target "$keeper" --mount mount --bind "$work/inner/data" "$work/volume"
fails_saying 'only root and the user who mounted' outside setpriv --bounding-set -all --inh-caps -all "${replace[@]}" "$work/volume"
outside "${replace[@]}" "$work/inner" >/dev/null
kill "$keeper"
wait "$launcher"
step "a mount that cannot see its caller is replaced only through its top"
finish
