#!/usr/bin/env bash
# What only a real kernel shows of a mount's worker: calls across its restarts, its fast paths, and its rarer options.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

# shellcheck source=tests/mount/lib/fstab_lib.sh
. "$here/lib/fstab_lib.sh"
isolated || skip "only root can act as another user, and make namespaces"
check() {  # check MOUNT FUNCTION...
  CHORDFS_TEST=$work PYTHONPATH=$PYTHONPATH:$here/posix:$here/../soak/workloads timeout 600 python3 "$here/crashes/worker.py" \
    "${seen_from-}$(at "$1")" "$(at other)/top" "${node_pid[a]}" "${mount_pid[$1]-${keeper-}}" "$work/log/mount-$1.1.log" "${@:2}" ||
    fail "on mount $1"
}
mount_top() {  # mount_top NAME OPTIONS
  mount_options=(-o "subdir=/top,$2")
  mount_ring "$1" a
}

arcs=1
start_node a
mount_ring other a
mkdir "$(at other)/top"

mount_top dying rw
check dying the_parts_of_an_append_keep_their_order an_extension_zeroes_nothing_of_another_host a_mapped_file_is_no_hole \
  a_write_from_a_bad_buffer_truncates_nothing a_seek_across_a_restart_finds_the_end \
  copies_and_allocations_wait_after_a_remount short_synchronous_appends_outlive_the_mount
wait "${mount_pid[dying]}" 2>/dev/null || true
unset 'mount_pid[dying]'
wait_until "fusermount3 -u dying" 60 unmounted dying

mount_top cached timeout=1h,cache-size=16M
may_lose cached '/top/fenced*'
check cached synchronous_writes_wait synchronous_copies_and_allocations_wait \
  cached_writes_drop_privileges racing_creates_check_permissions flags_count \
  fenced_descriptors_fail handles_outlast_the_worker a_lock_finds_a_truncation_that_an_earlier_worker_has_missed \
  lock_waiters_outlast_crashes a_killed_writer_ends_in_an_outage \
  only_five_quick_crashes_end_the_mount only_a_fatal_signal_ends_a_wait a_small_cache_does_not_hold_a_file
chordfs snapshot "$(at cached)" taken >/dev/null
fails_saying 'Read-only' python3 -c 'import sys; open(sys.argv[1], "r+")' "$(at cached)/.snapshots/taken/flags_count.cached/file"

snapshot=.snapshots/taken/flags_count.cached
mount_top snapshot "subdir=/top/$snapshot"

mount_top dirsync "hard,dirsync,noatime,ring=$(chordfs ring --via "$(peer a)" --no-drawing | sed -n 's/^ring \([0-9a-f]*\):.*/\1/p')"
# The next checks last for two of the sweeps that forget inodes of snapshots.
exec {looked_up}<"$(at other)/top/$snapshot" {inherited}<"$(at cached)/$snapshot"
kill -s KILL "$(server_of cached)"
check dirsync only_two_crashes_fail_a_call directory_changes_wait calls_in_flight_happen_once \
  a_close_waits_out_an_outage_across_a_restart a_resent_call_waits_out_an_outage sigterm_writes_a_busy_mapping_back
wait "${mount_pid[dirsync]}" || fail "a busy mount has ended with code $?"
unset 'mount_pid[dirsync]'

cat "/proc/self/fd/$looked_up/file" "/proc/self/fd/$inherited/file" "$(at snapshot)/file" >/dev/null
exec {looked_up}<&- {inherited}<&-
step "directories of a snapshot stay while the kernel refers to them"

check cached the_fifth_quick_crash_ends_the_mount
must_fail "the supervisor that gave up" wait "${mount_pid[cached]}"
unset 'mount_pid[cached]'
wait_until "fusermount3 -u cached" 60 unmounted cached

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
in_container() {  # in_container NAME SHELL SCRIPT FUNCTION...: the shell is process 1, and the script runs the mount as "$@".
  local log=$work/log/mount-$1.1.log container keeper
  mkdir "$(at "$1")"
  CHORDFS_TEST=$work unshare --pid --mount --fork --mount-proc "$2" -c "$3" sh \
    "$bin/chordfs-mount" "$(at "$1")" -f --via "$(peer a)" --subdir /top 2>"$log" &
  container=$!
  wait_until "mount $1 serves" 60 grep -qs serving "$log"
  keeper=$(keeper_at "$(at "$1")")
  seen_from=/proc/$container/root check "$1" "${@:4}"
  kill "$keeper"
  wait "$container"
}
ln -s /bin/sh systemd
in_container below_shell sh '"$@"; exit' directory_changes_wait
in_container nodirsync sh '"$@" -o nodirsync; exit' directory_changes_are_cached
in_container below_systemd ./systemd '"$@"; exit' directory_changes_are_cached
in_container alone sh 'exec "$@"' directory_changes_are_cached
step "write-back is on, except in a container whose end would kill the mount"
in_container outsider sh 'exec "$@"' a_lock_finds_a_truncation a_read_beyond_the_end_zeroes_no_write
in_container unprivileged sh 'exec setpriv --bounding-set -dac_read_search "$@"' a_lock_finds_a_truncation
step "the kernel's size is corrected for a program that /proc does not show"
chown 1:1 "$(at other)/top"
chmod 700 "$(at other)/top"
in_container locked_out sh 'exec setpriv --bounding-set -dac_read_search,-dac_override "$@"' an_uncorrected_size_gives_errors
step "where the mount cannot correct it, the holder gets an error and no zeros"
finish
