#!/usr/bin/env bash
# chordfs status, can-stop, verify and leave on real nodes: what a ring of one, two and three says that it can survive; a
# node that is killed; a copy that is damaged on disk; a leave that would leave too few copies.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

: >"$work/log/mount-none.log"  # No mount here.
export CHORDFS_VIA
arcs=  # The expected output names the default.

# says PATTERN SUBCOMMAND...: it ends with $code, and a line of its output matches.
code=0
ask() {
  code=0
  chordfs "$@" >"$work/out" 2>"$work/err" </dev/null || code=$?
}
says() {
  local pattern=$1
  shift
  ask "$@"
  grep -qE -- "$pattern" "$work/out"
}
ends_with() {  # ends_with CODE PATTERN SUBCOMMAND...
  local wanted=$1 pattern=$2
  shift 2
  says "$pattern" "$@" || fail "chordfs $* does not say '$pattern': $(cat "$work/out" "$work/err")"
  [ $code -eq "$wanted" ] || fail "chordfs $* ends with $code, not $wanted: $(cat "$work/out" "$work/err")"
}
# json EXPRESSION SUBCOMMAND...: of the one object that it prints, as `it`.
json() {
  local expression=$1
  shift
  ask "$@" --json
  python3 -c '
import json, sys
lines = open(sys.argv[1]).read().splitlines()
assert len(lines) == 1, lines
it = json.loads(lines[0])
sys.exit(0 if eval("(" + sys.argv[2] + ")") else 1)' "$work/out" "$expression" 2>>"$work/log/json"
}
shows() {
  local what=$1
  shift
  json "$@" || fail "$what: $(cat "$work/out" "$work/err")"
}
# Asks again and again, beside the test, and keeps every answer; enough: no more.
ask_on() {
  rm -f "$work/enough" "$work/answers"
  # The questions overlap, because one that waits for a joining node may outlast the copying.
  (
    while [ ! -e "$work/enough" ]; do
      jobs -rp >"$work/asking"
      if [ "$(wc -l <"$work/asking")" -lt 4 ]; then chordfs status </dev/null >>"$work/answers" 2>&1 & fi
      sleep 0.2
    done
    wait
  ) &
  asker=$!
  background+=("$asker")
}
enough() {
  : >"$work/enough"
  wait "$asker"
}
never_said() {
  if grep -m 3 -E -- "$1" "$work/answers" >&2; then fail "status said so while $2"; fi
}
# All copies that the ring can have are there.
all_there() { ask status; [ $code -eq 0 ]; }

# ---- One node ----

start_node a
CHORDFS_VIA=$(peer a)
wait_until "the first node leads its arcs" 60 all_there
ends_with 0 '^1 node: losing it loses everything$' status
shows "status of one node" 'it["replicas"] == 3 and it["can_lose"] == 0 and it["arcs_all"] == it["arcs"] == 256
  and [n["state"] for n in it["nodes"]] == ["up"]' status
ends_with 1 'cannot stop: 256 arcs would be without a majority; there are too few nodes' can-stop "$(peer a)"
chordfs mkdir -p /a/b
head -c 9000000 /dev/urandom >"$work/large"
chordfs put "$work/large" /a/large
ends_with 0 'all equal$' verify
step "one node"

# ---- Two ----

ask_on
start_node b a
wait_until "the ring has two nodes" 60 ring_has a 2
two_copies() { json 'it["copies_wanted"] == 2 and it["arcs_all"] == 256' status; }
wait_until "both nodes have copies of everything" 120 two_copies
ends_with 0 '^2 nodes: each arc has one voting replica; .*cannot take over automatically' status
shows "status of two nodes" 'it["can_lose"] == 0 and it["bytes_left"] == 0' status
ends_with 1 'cannot stop' can-stop "$(peer a)"
ends_with 0 'all equal$' verify
step "two nodes"

# ---- Three ----

start_node c a
wait_until "the ring has three nodes" 60 ring_has a 3
may_lose_one() { json 'it["can_lose"] == 1 and it["arcs_all"] == 256 and it["copies_wanted"] == 3' status; }
wait_until "three nodes have copies of everything" 180 may_lose_one
enough
never_said 'recover|neither be read nor changed|[1-9][0-9]* unavailable|UNAVAILABLE' "nodes joined, and nothing was lost"
grep -q 'being built' "$work/answers" || fail "status did not say that copies were being made"
step "asked $(grep -c '^ring ' "$work/answers") times while nodes joined: nothing was called lost"
ends_with 0 '^you can lose any 1 node now$' status
ends_with 0 '^256 arcs with 3 replicas each: 256 fully replicated, 0 degraded, 0 unavailable$' status
is "the verdict" "$(head -n 1 "$work/out")" 'HEALTHY: all replicas exist'
grep -qE '^space: [0-9.]+ .iB free of [0-9.]+ .iB for files$' "$work/out" || fail "status has no line on space: $(cat "$work/out")"
for name in a b c; do ends_with 0 'can stop: every arc keeps its majority' can-stop "$(peer $name)"; done
shows "can-stop as JSON" 'it["can_stop"] is True and it["arcs_without_majority"] == 0 and it["waited_for"] == []' can-stop "$(peer b)"
ends_with 0 '^256 arcs, 768 replicas, .* all read: all equal$' verify
ends_with 0 'not read: all equal$' verify --quick
shows "verify as JSON" 'it["equal"] and it["findings"] == [] and it["copies"] == 768 and it["blocks"] > 0
  and it["blocks"] % 3 == 0 and it["block_bytes"] >= 3 * 4194304' verify
step "three nodes: any one may be lost, all copies are equal"

ask can-stop "$(free_port)" --via "$(peer a)"
if [ $code -ne 1 ] || ! grep -q 'is not a node of this ring' "$work/err"; then
  fail "can-stop of a stranger: $code, $(cat "$work/err")"
fi
ask status --via "$(free_port)"
[ $code -eq 3 ] || fail "status without a ring ends with $code"

# A leave after which two copies would remain is refused, in one line.
ask leave "$(peer c)"
[ $code -eq 1 ] || fail "a leave that leaves two copies ends with $code: $(cat "$work/out" "$work/err")"
[ "$(wc -l <"$work/err")" -eq 1 ] || fail "leave does not say one line: $(cat "$work/err")"
grep -qE '2 nodes would remain, too few for 3 replicas.*--force' "$work/err" || fail "leave says: $(cat "$work/err")"
ends_with 0 '^you can lose any 1 node now$' status
step "a leave that would leave too few copies is refused"

# ---- A dead one ----

kill_node b
b_is_down() {
  json 'it["arcs_no_majority"] == 0 and it["arcs_majority"] > 0 and it["can_lose"] == 0
    and [n["endpoint"] for n in it["nodes"] if n["state"] == "down"] == ["'"$(peer b)"'"]' status
}
wait_until "status says that b is down" 60 b_is_down
ends_with 1 "$(peer b) +down" status
ends_with 1 "^DEGRADED: $(peer b) is down" status
ends_with 1 "^WARN  $(peer b) is down$" doctor
fails_saying 'is down but not evicted yet' chordfs forget "$(peer b)"
# While the arcs that b led elect a leader, status reports that instead.
wait_until "the elections end" 60 says '^you can lose no node now: [0-9]+ arcs? would be left without a majority$' status
is "the exit code of status" "$code" 1
fails_saying 'NODE is required' chordfs can-stop
ends_with 1 "cannot stop: [0-9]+ arcs would be without a majority; wait for $(peer b)" can-stop "$(peer a)"
wait_until "the others have noticed that b is silent" 60 says 'is down already' can-stop "$(peer b)" --via "$(peer a)"
ends_with 0 'is down already' can-stop "$(peer b)" --via "$(peer a)"
ends_with 1 "$(peer b) does not answer, so its replicas could not be checked" verify --quick
chordfs put "$work/large" /a/meanwhile
a_says() { [ "$(grep -c "$1" "${node_log[a]}")" -eq 1 ]; }
wait_until "the log of a says once that b is lost" 60 a_says "warning node $(peer b) has not answered for"
step "a dead node is named, and nobody else may stop"

restart_node b a
ends_with 0 '^you can lose any 1 node now$' status --wait
ends_with 0 'all equal$' verify
wait_until "the log of a says once that b is back" 60 a_says "info node $(peer b) is back after"
step "it is back, and has what it missed"

ask_on
kill_all_nodes
for name in a b c; do launch_node "$name"; done
for name in a b c; do node_serves "$name"; done
wait_until "all copies are there after a restart of all" 180 may_lose_one
enough
never_said 'recover' "all nodes started again"
step "all were killed and started again: nobody was told to recover anything"

# ---- A block that is gone, and one that is damaged, on one disk ----

# Stopped first: a running node would find and mend it before it is seen. See daemon/store/FORMAT.md.
stop_node c
mapfile -t files < <(find "$work/data/c/blocks" -type f -size +100k | sort)
[ "${#files[@]}" -ge 1 ] || fail "c stores no blocks"
python3 - "${files[0]}" <<'PY'
import sys
with open(sys.argv[1], "r+b") as file:
    file.seek(70000)
    byte = file.read(1)[0]
    file.seek(70000)
    file.write(bytes([byte ^ 1]))
PY
start_node c a
wait_until "all copies are there again" 180 may_lose_one
ask verify
# Found, or mended before it was: both are right; that it is kept is not.
if [ $code -ne 0 ]; then
  grep -q "$(peer c) cannot read block" "$work/out" || fail "verify says of a damaged block: $(cat "$work/out")"
  grep -qE '^  in /a/(large|meanwhile)$' "$work/out" || fail "verify does not name the file: $(cat "$work/out")"
  grep -q 'replace such blocks' "$work/out" || fail "verify does not say what happens next: $(cat "$work/out")"
  step "a damaged block is found: $(grep -m1 'cannot read block' "$work/out")"
fi
mended() { ask verify; [ $code -eq 0 ]; }
wait_until "the damaged block is mended" 120 mended
chordfs cat /a/large | cmp - "$work/large" || fail "the file is another"
step "and mended"

# ---- Watching, and leaving by force ----

CHORDFS_TEST=$work "$bin/chordfs" status --watch --json >"$work/watched" 2>"$work/err" </dev/null &
watcher=$!
background+=("$watcher")
wait_until "status --watch says something" 60 test -s "$work/watched"
chordfs leave "$(peer c)" --force || fail "leave --force"
wait_until "c ends" 60 gone "${node_pid[c]}"
wait "${node_pid[c]}" || fail "c left and ended badly"
unset "node_pid[c]"
wait_until "two nodes have copies of everything" 120 two_copies
two_seen() { tail -1 "$work/watched" | contains '"copies_wanted":2,"arcs_all":256'; }
wait_until "status --watch has seen it" 60 two_seen
kill -s INT "$watcher"
wait "$watcher" || true
python3 -c 'import json, sys; [json.loads(line) for line in open(sys.argv[1])]' "$work/watched" || fail "--watch --json"
[ "$(wc -l <"$work/watched")" -ge 2 ] || fail "--watch saw no change"
ends_with 0 'all equal$' verify
chordfs cat /a/meanwhile | cmp - "$work/large" || fail "the file is another after the leave"
wait_until "the log of a says once that c leaves" 60 a_says "info node $(peer c) is leaving the ring"
step "left by force; two copies of everything"
finish
