#!/usr/bin/env bash
# `chordfs trace` shows the calls of a mount, also in an outage, and is never in the mount's way. `explain` reads a block.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

declare -A tracer=()
start_trace() {  # start_trace NAME ARGUMENT...: prints into the file NAME.
  "$bin/chordfs" trace "${@:2}" >"$work/$1" 2>"$work/$1.err" &
  tracer[$1]=$!
  background+=($!)
  wait_until "trace $1 begins" 60 test -s "$work/$1.err"
  grep -q ^tracing "$work/$1.err" || fail "$(cat "$work/$1.err")"
}
ends_well() { wait "${tracer[$1]}" || fail "trace $1: $(cat "$work/$1.err")"; }
end_trace() { kill -s INT "${tracer[$1]}"; ends_well "$1"; }
shows() { grep -qE -- "$2" "$1" || fail "no line of $1 matches $2: $(tail -n 60 "$1")"; }
summed() { tail -n 1 "$1" | field "$2"; }

start_node a
mount_options=(-o "hard,dirsync")
mount_ring m a
m=$(at m)
mkdir "$m/dir"
ln -s "$m" link

start_trace text link/
start_trace json "$m" --json
start_trace slow "$m" --slower-than 9999999
dd if=/dev/zero of="$m/dir/file" bs=64K count=32 conv=fsync status=none
dd if="$m/dir/file" of=/dev/null bs=1M count=2 iflag=direct status=none
must_fail "a missing file" stat "$m/dir/"$'a"\e\n\xff'
for name in text json slow; do end_trace $name; done
shows text "dd\[[0-9]+\] +create +OK +/dir/file  <- .*node $(peer a)"
shows text 'stat\[[0-9]+\] +lookup +ENOENT +/dir/a"\\x1b\\x0a'
shows slow '2.0 MiB +2.0 MiB  /dir/file$'
must_fail "fast calls with --slower-than" grep ' OK ' slow
is "bytes by process" "$(summed json "sorted((p['bytes_read'], p['bytes_written']) for p in j['by_process'] if 'dd[' in p['name'])")" \
  '[(0, 2097152), (2097152, 0)]'
step "calls have their process, path, result and waits, and are summed up"

chordfs explain "$m/dir/file" >explained
shows explained "ms  reading .* of the file's first block from $(peer a)"
step "explain reads a block"

fails_saying 'no ChordFS is mounted here' chordfs trace "$work"
if root_for "tracing as another user"; then
  chmod 755 "$work"
  cp "$bin/chordfs" program
  fails_saying 'only root and the user who mounted it' setpriv --reuid 65534 --regid 65534 --clear-groups ./program trace "$m" --for 1
fi

for name in stuck all killed other; do start_trace $name "$m" --json --summary; done
fails_saying 'too many' chordfs trace "$m" --for 1
kill -s STOP "${tracer[stuck]}" "${tracer[killed]}"
end_trace other
dd if=/dev/zero of="$m/$(printf '%0250d' 0)" bs=1 count=8000 status=none
kill -s KILL "${tracer[killed]}"
wait "${tracer[killed]}" 2>/dev/null || true
kill -s CONT "${tracer[stuck]}"
for name in stuck all; do end_trace $name; done
is "calls were dropped and counted" "$(summed stuck "j['dropped'] > 0 and 8000 < j['calls'] + j['dropped'] < 8100")" True
step "the mount waits for no tracer"

start_trace restart "$m"
kill -s KILL "$(server_of m)"
must_fail "a trace that was cut off" wait "${tracer[restart]}"
shows restart.err 'trace it again'
ls "$m/dir" >/dev/null

kill -s STOP "${node_pid[a]}"
mkdir "$m/late" &
late=$!
is_under_way() { kill -s USR1 "$(server_of m)"; grep -q "for process $late" "$work/log/mount-m.1.log"; }
wait_until "the call hangs" 60 is_under_way
start_trace outage link
wait_until "the trace shows the call" 60 grep -qE "mkdir\[$late\] .* WAITING /.*<- .*arc" outage
kill -s CONT "${node_pid[a]}"
wait $late
step "a call shows that has hung since before the trace"

cd "$m"
start_trace inside .
cd "$work"
unmount_ring m
for name in outage inside; do ends_well $name; done
shows outage 'mkdir +OK +/late'
step "an unmount ends the trace"
finish
