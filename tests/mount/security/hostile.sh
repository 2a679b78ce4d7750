#!/usr/bin/env bash
# Peers without manners come at a node of a ring that is at work: each is refused or cut with a clear line in the log,
# and whoever copies files meanwhile does not notice.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

rss_mb() { awk '/^VmRSS/ { print int($2 / 1024) }' "/proc/${node_pid[$1]}/status"; }
# What node b needs beyond node c, which has the same work and no bad peers.
extra_mb() { echo $(($(rss_mb b) - $(rss_mb c))); }
descriptors() { find "/proc/${node_pid[$1]}/fd" -maxdepth 1 -type l | wc -l; }
hostile() { timeout 600 python3 "$here/security/hostile_peer.py" "${node_port[b]}" "$@" || fail "hostile peer: $*"; }
logged() { grep -qE "$1" "${node_log[b]}"; }
# The node says it, and is still there.
says() {
  wait_until "the log says: $2" 120 logged "$2"
  running "${node_pid[b]}" || fail "$1: the node has ended"
  step "$1: $(grep -E "$2" "${node_log[b]}" | tail -1 | cut -d ' ' -f 2- | cut -c 1-160)"
}

# A node accepts half as many connections as it may open files, so a low limit keeps the crowds small.
full_size || ulimit -n 1024
start_ring a b c
mount_ring m b
tree=$work/tree
mkdir "$tree"
cp -r "/usr/include/$(sized linux/usb linux)" "$tree/"
large_file chordfs "$tree/program"

# Somebody works all the while: copies, compares, clears away, until told to stop.
work_on() {
  local round=0
  while [ ! -e "$work/enough" ]; do
    round=$((round + 1))
    cp -r "$tree" "$(at m)/copy" && diff -r --no-dereference "$tree" "$(at m)/copy" && rm -r "$(at m)/copy" || return 1
    echo "$round" >"$work/rounds"
    full_size || sleep 1
  done
}
work_on >"$work/log/work" 2>&1 &
worker=$!
background+=("$worker")
at_work() { [ -s "$work/rounds" ] || gone "$worker"; }
wait_until "somebody works" 300 at_work
still_right() { running "$worker" || fail "$1: who works on the mount noticed: $(tail -5 "$work/log/work")"; }

! grep -E 'belongs to another ring' "${node_log[@]}" || fail "nodes of one ring take one another for strangers"
before_mb=$(extra_mb)
before_fds=$(descriptors b)
hostile http
says "another protocol" 'is not a ChordFS node: frame header'
hostile garbage 500
says "garbage, 500 times" 'is not a ChordFS node'
[ "$(grep -c 'is not a ChordFS node' "${node_log[b]}")" -lt 100 ] || fail "500 bad peers fill the log"
hostile version
says "another version" 'from the.x1b.31m future.x0a. speaks protocol versions 99 to 99, this side speaks'
# Its kind is that of garbage, of which the log has had enough for the moment.
hostile not_utf8
hostile over_the_cap
hostile stranger
hostile other_ring
says "another ring" 'belongs to another ring'
! grep -q libprotobuf "${node_log[b]}" || fail "libprotobuf writes into the log"
still_right "single bad peers"

# At once: each is cut only after its time.
slow=()
for kind in slow_hello slow_frame 'half_frames 40'; do
  # shellcheck disable=SC2086
  hostile $kind &
  slow+=("$!")
done
for pid in "${slow[@]}"; do wait "$pid" || fail "a slow peer was not cut"; done
says "a Hello of one byte a second" 'sent no handshake in time'
says "a frame of one byte a second" 'sent only [0-9]+ bytes of a message in [0-9]+ s'
says "40 frames of 4 MiB without their last byte" 'sent only 41943[0-9]+ bytes of a message in'
still_right "slow peers"

# As many connections as the node takes, and some more.
limit=$(awk '/^Max open files/ { print $5 == "unlimited" ? 20000 : $5 }' "/proc/${node_pid[b]}/limits")
cap=$((limit / 2 < 10000 ? limit / 2 : 10000))
[ "$cap" -eq 10000 ] || ! full_size || skip_part "crowds of 10,000 connections: a process may have only $limit files open here"
for kind in silent crowd half_handshakes; do
  : >"$work/log/$kind"
  python3 "$here/security/hostile_peer.py" "${node_port[b]}" $kind $((cap + 200)) >"$work/log/$kind" 2>&1 &
  crowd=$!
  background+=("$crowd")
  crowded() { grep -q '^open' "$work/log/$kind" || gone "$crowd"; }
  wait_until "the crowd is there" 600 crowded
  running "$crowd" || fail "the crowd: $(tail -3 "$work/log/$kind")"
  step "$kind: $(cat "$work/log/$kind") connections; the node has $(descriptors b) descriptors and $(rss_mb b) MiB"
  wait_until "the node serves a newcomer beside the crowd" 300 ring_has b 3
  still_right "$kind"
  [ $kind != half_handshakes ] || [ "$(extra_mb)" -lt $((before_mb + 300)) ] || fail "half handshakes cost $(($(extra_mb) - before_mb)) MiB"
  kill -s KILL "$crowd"
  wait "$crowd" 2>/dev/null || true
done
says "a crowd that asks nothing" 'has sent no request yet: [0-9]+ connections are open'

few_descriptors() { [ "$(descriptors b)" -lt $((before_fds + 200)) ]; }
wait_until "the node has closed what the crowd left" 120 few_descriptors
memory_is_back() { [ "$(extra_mb)" -lt $((before_mb + 300)) ]; }
wait_until "the node's memory comes back" 120 memory_is_back
step "memory, beyond that of a node without bad peers: $before_mb MiB before, $(extra_mb) MiB after"

# One round more in peace.
rounds=$(cat "$work/rounds")
another_round() { [ "$(cat "$work/rounds")" -gt "$((rounds + 1))" ] || gone "$worker"; }
wait_until "one more round of work" 300 another_round
still_right "at the end"
touch "$work/enough"
wait "$worker" || fail "who works on the mount noticed: $(tail -5 "$work/log/work")"
for node in a b c; do running "${node_pid[$node]}" || fail "node $node has ended"; done
ring_has a 3 || fail "the ring has fallen apart"
step "$(cat "$work/rounds") rounds of copying, comparing and removing were right"
finish
