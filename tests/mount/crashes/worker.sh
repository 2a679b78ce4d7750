#!/usr/bin/env bash
# What only a real kernel shows of a mount's worker: calls across its restarts, its fast paths, and its rarer options.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

[ "$(id -u)" -eq 0 ] || skip "only root can act as another user"
check() {  # check MOUNT FUNCTION...
  CHORDFS_TEST=$work PYTHONPATH=$PYTHONPATH:$here/posix timeout 600 python3 "$here/crashes/worker.py" "$(at "$1")" \
    "$(at other)/top" "${node_pid[a]}" "${mount_pid[$1]}" "$work/log/mount-$1.1.log" "${@:2}" || fail "on mount $1"
}
mount_top() {  # mount_top NAME OPTIONS
  mount_options=(-o "subdir=/top,$2")
  mount_ring "$1" a
}

arcs=1
start_node a
mount_ring other a
mkdir "$(at other)/top"

mount_top cached hard
may_lose cached '/top/fenced*' 'inode *'
check cached synchronous_writes_wait cached_writes_drop_privileges racing_creates_check_permissions flags_count \
  fenced_descriptors_fail handles_outlast_the_worker lock_waiters_outlast_crashes a_killed_writer_ends_in_an_outage \
  only_five_quick_crashes_end_the_mount
chordfs snapshot "$(at cached)" taken >/dev/null
fails_saying 'Read-only' python3 -c 'import sys; open(sys.argv[1], "r+")' "$(at cached)/.snapshots/taken/flags_count.cached/file"

mount_top dirsync hard,dirsync,noatime
check dirsync only_two_crashes_fail_a_call directory_changes_wait calls_in_flight_happen_once

mount_top sync hard,sync,auto_unmount,max_read=65536
check sync directory_changes_wait all_writes_wait handles_outlast_the_worker
kill -s KILL "${mount_pid[sync]}"
wait "${mount_pid[sync]}" 2>/dev/null || true
unset 'mount_pid[sync]'
wait_until "auto_unmount" 60 not_mounted "$(at sync)"
step "with auto_unmount a mount ends with its supervisor"

limit=$(ulimit -S -f)
ulimit -S -f 1024
mount_top small rw
ulimit -S -f "$limit"
fails_saying 'too small' "$bin/chordfs-mount" --replace "$(at small)"
mkdir "$(at small)/goes_on"
kill -s KILL "$(server_of small)"
must_fail "a worker takes over without all memos" ls "$(at small)"
must_fail "the supervisor of that mount" wait "${mount_pid[small]}"
unset 'mount_pid[small]'
grep -q 'too little memory' "$work/log/mount-small.1.log" || fail "the log does not say why"
wait_until "fusermount3 -u small" 60 unmounted small
step "a mount without room for its memos serves, and is not handed over"
finish
