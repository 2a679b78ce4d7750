#!/usr/bin/env bash
# Files that were closed before an unmount or a clean stop are in the ring, however slow the mount's process is.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/fstab_lib.sh
. "$here/lib/fstab_lib.sh"

files=50
# The program can unmount by itself, which leaves no time between its last close(2) and umount(2).
cat >job.py <<'END'
import ctypes, os, sys
point, folder, files, *then = sys.argv[1:]
os.mkdir(f"{point}/{folder}")
for number in range(int(files)):
    with open(f"{point}/{folder}/{number}", "w") as file:
        file.write("result")
if then:
    os._exit(ctypes.CDLL(None).umount(point.encode()) != 0)
END
is_stored() { is "files of $1 in the ring" "$(chordfs ls -l "/$1" --via "$(peer a)" | grep -c ' 6 B ')" $files; }

install_helpers
start_ring a
point=$(at fstab)

step "umount(8) returns when the ring has everything, though the node stands still for a moment"
fstab_mount "$point" "$(peer a)"
keeper=$(keeper_at "$point")
server=$(pgrep -n -P "$keeper")
python3 job.py "$point" helper $((files - 1))
kill -s STOP "${node_pid[a]}"
{ sleep 1; kill -s CONT "${node_pid[a]}"; } &
printf result >"$point/helper/last"
wait_until "umount" 60 umount "$point"
kill -s KILL "$keeper" "$server" 2>/dev/null || true
is_stored helper

step "umount -l does not wait for the ring, and the end of that mount leaves the next one at its place alone"
fstab_mount "$point" "$(peer a)" hard
keeper=$(keeper_at "$point")
exec {busy}<"$point"
kill -s STOP "${node_pid[a]}"
sleep 1  # The lease ends, so that calls need the ring.
timeout -s KILL 60 umount -l "$point" && code=0 || code=$?
kill -s CONT "${node_pid[a]}"
is "the exit code of umount -l" "$code" 0
mount -t tmpfs none "$point"
fails_saying 'no ChordFS is mounted' "$bin/chordfs-mount" --replace "$point"
fails_saying 'no ChordFS is mounted' "$bin/chordfs-mount" "$point" --via "$(peer a)" -o remount,ro
kill "$keeper"
wait_until "the mount ends" 60 gone "$keeper"
exec {busy}<&-
umount "$point" || fail "the next mount is gone"

step "relative paths outlast --replace, and SIGTERM outlasts the worker that got it"
ln -s "$bin" current
install -D -t upgraded "$bin/chordfs-mount"
CHORDFS_TEST=$work CHORDFS_KEYS=keys current/chordfs-mount mnt/fstab --via "$(peer a)" --log-file relative.log
keeper=$(keeper_at mnt/fstab)
for round in 1 2; do
  "$bin/chordfs-mount" --replace "$point"
  mkdir "$point/replaced$round"
  ln -sfn upgraded current
done
[ "/proc/$keeper/exe" -ef upgraded/chordfs-mount ] || fail "--replace does not follow the symbolic link anew"
is "the supervisor's directory" "$(readlink "/proc/$keeper/cwd")" /
is "the worker's name" "$(ps -o comm= -p "$(pgrep -n -P "$keeper")")" chordfs-mount
is "the workers in the log" "$(grep -c "serving $point" relative.log)" 3
server=$(pgrep -n -P "$keeper")
kill -s STOP "$server"
wait_until "the worker stands still" 60 grep -q '^State:.T' "/proc/$server/status"
kill "$keeper"
wait_until "SIGTERM is passed on" 60 grep -q '^ShdPnd:.*4000$' "/proc/$server/status"
kill -s KILL "$server"
wait_until "the mount ends" 60 gone "$keeper"
not_mounted "$point" || fail "it is mounted still"

step "a node that is stopped right after fusermount3 -u lets the mount flush first"
for round in 1 2 3; do
  mount_ring m a
  server=$(server_of m)
  python3 job.py "$(at m)" "stop$round" $files unmount
  kill -s STOP "$server" 2>/dev/null || true
  { sleep 0.5; kill -s CONT "$server" 2>/dev/null || true; } &
  stop_node a
  kill -s KILL "${mount_pid[m]}" "$server" 2>/dev/null || true
  wait "${mount_pid[m]}" 2>/dev/null || true
  unset 'mount_pid[m]'
  restart_node a
  is_stored "stop$round"
done

step "SIGTERM"
mount_ring m a
python3 job.py "$(at m)" term $files
kill -s TERM "${mount_pid[m]}"
wait "${mount_pid[m]}" || fail "the mount ended with code $?"
unset 'mount_pid[m]'
is_stored term

step "a mount that has lost a cached change, of which no program has heard, ends with code 1"
mount_ring other a
mount_options=(-o timeout=3)
mount_ring loser a
may_lose loser '/lost*/name'
server=$(server_of loser)
# On a busy machine the lease may end before the change is made. The call then fails, and the next round tries again.
for round in $(seq 10); do
  mkdir "$(at loser)/lost$round"
  touch "$(at loser)/lost$round"/{1..9}
  sync "$(at loser)/lost$round"
  kill -s STOP "${node_pid[a]}"
  ln -s target "$(at loser)/lost$round/name" 2>/dev/null && is_cached=yes || is_cached=''
  kill -s STOP "$server"
  kill_node a
  restart_node a
  mkdir "$(at other)/lost$round/name"
  kill -s CONT "$server"
  [ -z "$is_cached" ] || break
done
if [ -n "$is_cached" ]; then
  wait_until "the loss is logged" 60 grep -q 'has lost changes' "$work"/log/mount-loser.1.log
  wait_until "fusermount3 -u" 60 unmounted loser
  wait "${mount_pid[loser]}" && code=0 || code=$?
  unset 'mount_pid[loser]'
  is "its exit code" "$code" 1
  has_reported_loss loser || fail "its log does not say why"
else
  skip_part "no change was cached while the node stood still"
fi

step "-o wait mounts once the ring is back, and SIGHUP leaves a mount with a log file in the foreground"
ring=$(chordfs ring --via "$(peer a)" --no-drawing | sed -n 's/^ring \([0-9a-f]*\):.*/\1/p')
kill_node a
for option in rw "ring=$ring"; do
  mkdir "$(at "$option")"
  CHORDFS_TEST=$work "$bin/chordfs-mount" "$(at "$option")" -f --via "$(peer a)" -o "wait=10min,$option,log-file=$option.log" &
  mount_pid[$option]=$!
done
sleep 4
restart_node a
for option in rw "ring=$ring"; do
  wait_until "the mount serves" 60 serving_or_dead "${mount_pid[$option]}" "$option.log"
  for round in 1 2; do
    rm "$option.log"
    kill -s HUP "${mount_pid[$option]}"
    wait_until "a new log file" 60 test -e "$option.log"
  done
  kill -s KILL "$(server_of "$option")"
  mkdir "$(at "$option")/$option"
  unmount_ring "$option"
done

step "umount(8) warns if the flush fails, or if an outage keeps it from opening the mount point"
warns() {
  "$@" 2>"$work/log/umount"
  grep -q 'the last changes may not be in the ring' "$work/log/umount" || fail "$1 gave no warning"
}
# procfs refuses every fsync.
mount -t proc none "$point"
warns /sbin/umount.fuse.chordfs "$point"
fstab_mount "$point" "$(peer a)" nodirsync,soft
keeper=$(keeper_at "$point")
kill_node a
is_cut_off() { ! stat "$point" >/dev/null 2>&1; }
wait_until "the mount's lease ends" 60 is_cut_off
warns umount "$point"
restart_node a
wait_until "the mount ends" 120 gone "$keeper"

step "SIGTERM ends a busy hard mount although the ring stays away"
wait_until "the node serves" 60 chordfs ls / --via "$(peer a)"
fstab_mount "$point" "$(peer a)" hard
keeper=$(keeper_at "$point")
exec {busy}<"$point"
kill_node a
sleep 1  # The lease ends, so that calls need the ring.
kill "$keeper"
wait_until "the mount ends" 300 gone "$keeper"
exec {busy}<&-
restart_node a

step "a job in a container, whose processes all end with it"
for round in 1 2 3; do
  # shellcheck disable=SC2016
  unshare --pid --mount --fork --mount-proc sh -ec '"$1" "$2" --via "$3" --log-file "$2.log"; exec python3 job.py "$2" "$4" "$5" unmount' \
    job "$bin/chordfs-mount" "$point" "$(peer a)" "job$round" $files
  is_stored "job$round"
done
finish
