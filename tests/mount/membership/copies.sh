#!/usr/bin/env bash
# Six nodes go from 3 copies to 5 and back while cp -a runs and a node is killed: no error, every block is there so often,
# and with 5 copies the ring serves without two nodes.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

wide_tree "$work/tree" "$(sized 40 300)"
large_file chordfs "$work/tree/chordfs"
node_options=(--sweep-every 2)
start_ring a b c d e f
export CHORDFS_VIA
CHORDFS_VIA=$(via a b c)
wait_whole a
mount_ring m a b c
m=$(at m)
cp -a "$work/tree" "$m/before"
fails_saying '7' chordfs replicas 7
fails_saying 'force' chordfs replicas 1
fails_saying '4' chordfs replicas 4

copy_on() {
  local round=0
  until [ -e "$work/enough" ]; do
    round=$((round + 1))
    cp -a "$work/tree" "$m/during$round" || return 1
    sleep "$(sized 2 1)"
  done
}
start_copying() {
  rm -f "$work/enough"
  CHORDFS_TEST=$work copy_on &
  background=($!)
}
stop_copying() {
  local copy
  : >"$work/enough"
  wait "${background[0]}" || fail "cp -a failed"
  background=()
  for copy in "$m"/*; do same_tree "$work/tree" "$copy"; done
}
each_block_is_there() {  # each_block_is_there TIMES
  [ "$(find "$work"/data/*/blocks -type f -not -name '.put-*' -printf '%f\n' | sort | uniq -c | awk '{ print $1 }' | sort -u)" = "$1" ]
}
change_to() {  # change_to COPIES NODE: that node is killed meanwhile, and comes back.
  start_copying
  chordfs replicas "$1" --no-wait
  kill_node "$2"
  sleep 3
  restart_node "$2"
  is "arcs that are not done" "$(chordfs replicas "$1" --json | field "j['arcs'] - j['arcs_done']")" 0
  running "${background[0]}" || fail "cp -a ended"
  stop_copying
  wait_whole a
  wait_until "every block is there $1 times" 300 each_block_is_there "$1"
  wait_until "chordfs verify" 120 verifies a
  step "$1 copies; $2 was killed on the way"
}

change_to 5 d
rm -r "$m"/during*
kill_node e
kill_node f
remount_ring m a b c
same_tree "$work/tree" "$m/before"
cp -a "$work/tree" "$m/without_two"
sync "$m/without_two"
restart_node e
restart_node f
wait_whole a
step "it serves without two nodes, which learn the number when they start"
change_to 3 e

chordfs replicas 5 --no-wait
chordfs replicas 3
wait_whole a
wait_until "every block is there 3 times" 300 each_block_is_there 3
wait_until "chordfs verify" 120 verifies a
step "another number turns it round"
finish
