#!/usr/bin/env bash
# While a node leaves, every arc keeps three voters. If the leave is cancelled, the node gets arcs again.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

holds_arcs() { [ "$(chordfs ring --json | field "any(n['copies'] for n in j['nodes'] if n['endpoint'] == '$(peer e)')")" = "$1" ]; }
# Leaders log each configuration that they propose, so this misses none, however briefly it lasts.
views() { grep -hoE 'arc [0-9]+: proposing Raft configuration \[[^]]*\]' "$work"/log/node-*.log | sort; }
kept_voters() {
  views | comm -13 "$work/views" - >"$work/log/new-views"
  [ -s "$work/log/new-views" ] || fail "no change of voters was logged"
  is "configurations with fewer than three voters" "$(grep -v '@.*@.*@' "$work/log/new-views" || true)" ""
}

arcs=16
node_options=(--verbose)
start_ring a b c d e
CHORDFS_VIA=$(peer a)
export CHORDFS_VIA
wait_whole a
wait_until "the last node has arcs" 60 holds_arcs True
head -c 32M /dev/urandom >"$work/file"
chordfs put "$work/file" /file
# The node's blocks keep it in the ring after its arcs have gone.
chordfs repair-rate 1M
views >"$work/views"

CHORDFS_TEST=$work "$bin/chordfs" leave "$(peer e)" >"$work/log/leave" 2>&1 &
background=($!)
wait_until "the node has handed its arcs over" 120 holds_arcs False
kept_voters
step "every arc has kept three voters"

# On a slow machine the node may have left by now. Then it joins again as a new one.
if ! chordfs leave "$(peer e)" --cancel; then
  wait "${node_pid[e]}"
  restart_node e a
fi
wait "${background[0]}" || true
background=()
chordfs repair-rate auto
wait_until "the node has arcs again" 120 holds_arcs True
wait_whole a
kept_voters
step "the node stays"
finish
