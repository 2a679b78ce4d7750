#!/usr/bin/env bash
# A node that is lost for good: once others have its copies, all is well and `chordfs status` still names it, until it comes
# back or `chordfs forget` says that it never will.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

: >"$work/log/mount-none.log"  # No mount here.
export CHORDFS_VIA
# Longer than a node has to be silent to be called lost.
node_options=(--evict-after 12)
start_ring a b c d
CHORDFS_VIA=$(peer a)
wait_whole a

# named NAME...: the last status named these nodes as lost, and no others.
named() {
  python3 - "$work/log/status" "$(for name in "$@"; do peer "$name"; done | sort)" <<'PY'
import json, sys
it = json.load(open(sys.argv[1]))
sys.exit(sorted(one["endpoint"] for one in it["lost"]) != sys.argv[2].split())
PY
}
lost() { whole a && named "$@"; }
named || fail "status of a whole ring names lost nodes"

kill_node d
wait_until "others have the copies of d, and status names it" 120 lost d
status_text | contains "$(peer d) .*lost for .*other nodes have its replicas.*chordfs forget $(peer d)" || fail "status: $(chordfs status)"
step "d is lost, and nothing else"

stop_node a
restart_node a b
wait_until "status names d after a restart of who says so" 60 lost d
restart_node d a
wait_until "status names nobody when d is back" 120 lost
step "a restart forgets nothing; d is back"

kill_node d
wait_until "d is lost again" 120 lost d
must_fail "to forget a node that is not lost" chordfs forget "$(peer b)"
grep -q "$(peer b) is running, so it is not lost" "$work/log/must_fail.out" || fail "forget says: $(cat "$work/log/must_fail.out")"
chordfs forget "$(peer d)" | contains "$(peer d) is forgotten" || fail "forget"
wait_whole a
named || fail "status names a node that was forgotten"
step "d is forgotten"
finish
