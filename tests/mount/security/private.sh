#!/usr/bin/env bash
# What a node and a mount hold of other people's files is not for other users of their machine: not on the disk, not in
# a core, not in a log. And what such people call their files is text in a log.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

as_nobody=(setpriv --reuid 65534 --regid 65534 --clear-groups --)
readable_by_others() { find "$1" -perm /077 ! -type l; }

[ "$(id -u)" -eq 0 ] || skip "another user is needed: run as root"
chmod 755 "$work" "$work/data"
mkdir -m 755 "$work/data/a"
start_node a
mount_ring m a
echo secret >"$(at m)/file"
chmod 600 "$(at m)/file"
sync "$(at m)/file"
[ -z "$(readable_by_others "$work/data/a")" ] || fail "others can read: $(readable_by_others "$work/data/a")"
must_fail "another user lists the data" "${as_nobody[@]}" ls "$work/data/a"
unmount_ring m
stop_node a
step "a node's data is its own user's"

chmod -R go+rX "$work/data/a"  # As earlier versions left it.
restart_node a
must_fail "another user lists what an earlier version stored" "${as_nobody[@]}" ls "$work/data/a"
step "also that of earlier versions"

# ---- Without a home, nothing goes where another user may have been first. ----

mkdir -m 700 "$work/data/nobody" "$work/data/notes-of-nobody"
chown 65534:65534 "$work/data/nobody" "$work/data/notes-of-nobody"
port=$(free_port)
mkdir -m 1777 "$work/tmp"
must_fail "a node without a home" "${as_nobody[@]}" env -u HOME -u XDG_STATE_HOME TMPDIR="$work/tmp" "$bin/chordfs-node" "$port"
grep -q 'data directory /nonexistent' "$work/log/must_fail.out" || fail "no home is told as: $(cat "$work/log/must_fail.out")"
ln -s "$work/kept" "$work/data/nobody/lock"
echo kept >"$work/kept"
chown 65534 "$work/kept"
must_fail "a lock file that is a link" "${as_nobody[@]}" "$bin/chordfs-node" "$port" --data "$work/data/nobody"
[ "$(cat "$work/kept")" = kept ] || fail "a node writes through a link into another file"
rm "$work/data/nobody/lock"
step "neither /tmp nor links are trusted"

# ---- No core: what the kernel lets the same user do with a process tells whether one would be written. ----

new_log node-nobody
"${as_nobody[@]}" env CHORDFS_TEST="$work" CHORDFS_NOTES="$work/data/notes-of-nobody" CHORDFS_KEYS="$work/data/notes-of-nobody/keys" "$bin/chordfs-node" "$port" --data "$work/data/nobody" >"$log" 2>&1 </dev/null &
node_pid[nobody]=$!
node_log[nobody]=$log
node_port[nobody]=$port
node_serves nobody
must_fail "another process of the same user reads the node's memory" "${as_nobody[@]}" cat "/proc/${node_pid[nobody]}/environ"
stop_node nobody
step "a crash leaves no core"

# ---- Logs ----

mkdir -p "$(at m)"
"$bin/chordfs-mount" "$(at m)" --via "$(peer a)" --verbose --log-file "$work/log/mount"
[ "$(stat -c %a "$work/log/mount")" = 640 ] || fail "a mount's log has mode $(stat -c %a "$work/log/mount")"
name=$'x\n[2026-01-01 00:00:00.000] [chordfs-mount] [error] forged\x1b[2J'
must_fail "a file that is not there" cat "$(at m)/$name"
grep -q 'forged' "$work/log/mount" || fail "the log does not tell of the file: this test looks for nothing"
! grep -q '^[^ ]* 00:00:00.000' "$work/log/mount" || fail "a file's name makes a line in the log"
! grep -q $'\x1b' "$work/log/mount" || fail "a file's name commands the terminal that shows the log"
umount "$(at m)"
step "a mount's log is private, and names in it are text"
finish
