#!/usr/bin/env bash
# Copies go to different zones and hosts, and `chordfs status` claims no more of them than there are.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=16
survives() { [ "$(status "j['learners'] + j['arcs_surplus'], [d['can_lose'] for d in j['$1']]")" = "(0, [True, True, True])" ]; }
arcs_of() { chordfs files "$(peer "$1")" --json | { grep -oE '"arc":[0-9]+,"state":"(leader|voter)"' || true; } | tr -dc '0-9\n'; }
end_ring() {
  kill_all_nodes
  rm -rf "$work"/data/* "$work/notes" "$work/keys"
}

step "a node that was away has all blocks when status --wait ends"
start_ring a b c
CHORDFS_VIA=$(peer a)
export CHORDFS_VIA
wait_whole a
status_text | contains 'all nodes are on one machine' || fail "status does not say that the nodes share a machine"
stop_node c
head -c 60M /dev/zero | chordfs put - /file
restart_node c
chordfs status --wait >/dev/null
is "its blocks" "$(blocks_of c)" "$(blocks_of a)"

step "a node that is slow to answer is waited for, by a command and by one that joins"
kill -s STOP "${node_pid[a]}"
{ sleep 3; kill -s CONT "${node_pid[a]}"; } &
launch_node d a
chordfs status --wait >/dev/null
node_serves d
leave_node d a

step "with two of three nodes down, three copies are still wanted"
wait_whole a
kill_node b
kill_node c
sees_both_down() { [ "$(status "sum(n['state'] == 'down' for n in j['nodes']), j['arcs_no_majority']")" = "(2, $arcs)" ]; }
wait_until "both are down" 60 sees_both_down
is "copies wanted" "$(status "j['copies_wanted']")" 3
end_ring

step "three hosts with two nodes each"
for name in a b c d e f; do
  node_options=(--host "host-$(tr a-f 112233 <<<$name)" --evict-after 3)
  if [ $name = a ]; then start_node a; else start_node $name a; fi
done
wait_until "any host may be lost" 120 survives hosts
wait_whole a
chordfs can-stop --host host-2
fails_saying 'cannot stop' chordfs can-stop "$(peer a)" "$(peer b)" "$(peer c)" "$(peer d)"
step "a node that is evicted within seconds is named as lost"
kill_node f
is_named() { [ "$(status "[n['endpoint'] for n in j['lost']]")" = "['$(peer f)']" ]; }
wait_until "it is named" 60 is_named
end_ring

step "a zone of one node among many gets a copy of everything"
many=$(sized 13 20)
node_options=(--zone small --evict-after 3600)
start_node a
for number in $(seq "$many"); do
  node_options=(--zone "large-$((number % 2))" --evict-after 3600)
  start_node "n$number" a
done
wait_until "any zone may be lost" 300 survives zones
is "arcs in the small zone" "$(arcs_of a | wc -l)" $arcs
chordfs ring | contains '^3 zones (large-0, large-1, small): ' || fail "chordfs ring does not show the zones"

step "no copy leaves a zone because its node is stopped"
CHORDFS_VIA=$(via n1 n2)
stop_node a
for _ in 1 2 3 4; do
  sleep 2
  for zone in 1 2; do
    twice=$(for number in $(seq $zone 2 "$many"); do arcs_of "n$number"; done | sort | uniq -d | wc -l)
    [ "$twice" -le 2 ] || fail "$twice arcs have two voters in one zone"
  done
done
end_ring
finish
