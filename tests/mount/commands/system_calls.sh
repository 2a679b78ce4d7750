#!/usr/bin/env bash
# This test holds the budgets of system calls: for a change that waits for its log entry, and for a small block. strace
# counts them in the mount and in three nodes. A timed run subtracts what they call at rest. Any other run checks only
# the lower bounds, because the rate at rest varies on a busy machine.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

calls=$(sized 100 1000)
arcs=4
start_ring a b c
wait_whole a
mount_options=(-o dirsync)
mount_ring m a
mkdir "$(at m)/work"
touch "$(at m)/work/file"

is_traced() { [ "$(grep -c attached "$work/log/strace")" -eq 4 ]; }
# traced NAME COMMAND... writes the system calls of all programs during the command to the log NAME.
traced() {
  local tracer
  : >"$work/log/strace"
  strace -f -y -ttt -s 0 -o "$work/log/$1" -p "$(server_of m) ${node_pid[*]}" 2>"$work/log/strace" &
  tracer=$!
  background+=("$tracer")
  wait_until "strace has attached" 60 is_traced
  "${@:2}"
  kill -s INT "$tracer"
  wait "$tracer" || true
}
# each NAME PATTERN prints how many system calls of that log match, for each of the calls and beyond those at rest.
each() {
  awk -v calls="$calls" -v pattern="$2" -v timed="${CHORDFS_TEST_TIMED-0}" '
    FNR == 1 { begin[++n] = $2 }
    { end[n] = $2 }
    $3 ~ /^[a-z]/ && $3 ~ pattern { count[n]++ }
    END { printf "%.2f\n", (count[2] - timed * count[1] / (end[1] - begin[1]) * (end[2] - begin[2])) / calls }' \
    "$work/log/rest" "$work/log/$1"
}
# budget WHAT FOUND LEAST MOST
budget() {
  step "$1: $2, of at most $4"
  [ "${CHORDFS_TEST_TIMED-}" = 1 ] || set -- "$1" "$2" "$3" 1e9
  awk "BEGIN { exit !($2 >= $3 && $2 <= $4) }" || fail "$1: $2, not from $3 to $4"
}
on_mount() { top=$(at m)/work python3 "$here/commands/counts.py" call "$calls" "$1"; }

strace -o /dev/null true || skip "strace is not permitted here"
# In its first seconds a ring is twice as busy as later, and so too much would be subtracted.
sleep "$(sized 0 8)"
traced rest sleep "$(sized 2 5)"
traced entries on_mount 'os.fchmod(3, 0o600 + i % 2)' 3<"$(at m)/work/file"
budget "syncs for an entry" "$(each entries 'sync[(].*/records/')" 1 3.1
budget "system calls for an entry" "$(each entries .)" 0 80

traced blocks on_mount 'open(f"{i}.o", "wb").write(bytes(30000))'
budget "syncs of a small block's file on three nodes" "$(each blocks 'sync[(].*/blocks/../')" 1 3.1
budget "syncs of its folder on three nodes" "$(each blocks 'sync[(].*/blocks/..>')" 1 3.1
finish
