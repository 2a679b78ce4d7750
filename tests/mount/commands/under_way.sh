#!/usr/bin/env bash
# A node is frozen, and calls of programs wait for it: SIGUSR1 makes the mount log each of them, for how long it has
# waited, and for which node. A call that takes over 10 s the mount logs by itself, once; one that waits for a lock it does
# not. SIGUSR1 ends no program, at whatever moment it comes.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

logged() { grep -qE "$2" "$work/log/$1.1.log"; }
says() { wait_until "$1 logs: $3" "$2" logged "$1" "$3"; }

start_node a
# Under a delegation the mkdir below would not wait at all.
mount_options=(-o dirsync)
mount_ring m a
mount_options=()
mount_ring behind a
node=$(peer a)
node=${node//./\\.}

step "nothing hangs: node and mount say what they do"
kill -s USR1 "${node_pid[a]}" "${mount_pid[m]}"
says node-a 60 'SIGUSR1: '
says mount-m 60 'renew the session'

step "a program waits for a lock"
exec 9>"$(at m)/locked"
flock 9
flock "$(at m)/locked" true 9>&- &
waiter=$!
background+=("$waiter")
tells_of_lock() {
  kill -s USR1 "${mount_pid[m]}"
  logged mount-m "(setlk|flock) of inode [0-9]+ for process $waiter, waits for a file lock"
}
wait_until "the mount says who waits for a lock" 60 tells_of_lock

step "the node is frozen, and a program makes a directory whose name would spoil the log"
# The kernel looks the name up before it makes the directory. If the mount remembers that there is no such name, only
# the second call waits.
request="(lookup|mkdir) of \"odd.x0aname\" in inode 1 for process [0-9]+"
call="$request, waits for arc [0-9]+"
tells_of_program() {
  kill -s USR1 "${mount_pid[m]}"
  logged mount-m "for process $program, waits for arc [0-9]+.* \([0-9.]+ s\), for node $node to answer: "
}
# If the mount's lease on the root has just lapsed, the kernel's permission check waits instead, which has no name.
for attempt in {1..10}; do
  mkdir "$(at behind)/own$attempt"
  touch "$(at behind)/own$attempt"/{1..5}
  stat "$(at m)" >/dev/null
  kill -s STOP "${node_pid[a]}"
  { { touch "$(at behind)/own$attempt/6" && sync "$(at behind)/own$attempt"; } || true; } >"$work/log/sync" 2>&1 9>&- &
  background+=($!)
  mkdir "$(at m)/"$'odd\nname' >"$work/log/mkdir" 2>&1 9>&- &
  program=$!
  background+=("$program")
  wait_until "the mount says who waits for the node" 30 tells_of_program
  if logged mount-m "$call"; then break; fi
  kill -s CONT "${node_pid[a]}"
  wait "${background[@]: -2}"
  rmdir "$(at m)/"$'odd\nname'
done
logged mount-m "$call" || fail "the mount does not log the escaped name"
# The delegation's lease may have lapsed already. Then the touch itself waits for the arc.
says mount-behind 60 "slow call: .*, waits for (the journal, which waits for )?arc [0-9]+.* $node"
says mount-m 60 "slow call: [1-9][0-9]\.[0-9] s: $call.* $node"
kill -s CONT "${node_pid[a]}"
wait "${background[@]: -2}" || true
[ "$(grep -cE "slow call: .*: $request" "$work/log/mount-m.1.log")" -eq 1 ] || fail "a call is told of more than once"
! logged mount-m 'slow call: .*(setlk|flock)' || fail "who waits for a lock is told of as if that were wrong"

exec 9>&-
wait "$waiter" || fail "the lock was not given"

step "signals all the while that programs start and end"
mkdir "$(at early)"
CHORDFS_TEST=$work "$bin/chordfs-mount" "$(at early)" --via "$(peer a)" --log-file "$work/log/early" 9>&- &
starting=$!
while running "$starting"; do
  for pid in $(pgrep -f "chordfs-mount $(at early)"); do
    # The program blocks SIGUSR1 in its first line. Before that, the signal would end any program, so it is not sent
    # yet.
    if grep -q '^SigBlk:.*[2367abef]..$' "/proc/$pid/status" 2>/dev/null; then kill -s USR1 "$pid" || true; fi
  done
done
wait "$starting" || fail "SIGUSR1 ended a mount that started"
wait_until "it unmounts" 60 fusermount3 -u "$(at early)"
finish
