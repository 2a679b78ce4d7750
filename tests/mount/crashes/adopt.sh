#!/usr/bin/env bash
# Three nodes under 2+1: data disks outlive their node's first disk, also when a majority of these is lost.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

arcs=8
d=$work/data
host_options=(--evict-after 3600)
small_disks 96 a b c stranger
small_disks 1024 {a,b,c}.disk{1,2} stranger.disk
start_hosts a b c
chordfs coding 2+1
put_random file 24M
wait_until "all fragments exist" 300 is_calm
lose_first_disk() {
  kill_node "$1"
  find "$d/$1" -mindepth 1 -delete
}

step "disks that are in use, empty or of another ring are refused"
start_host stranger
stop_node stranger
mkdir "$d/empty"
fails_saying 'in use by the node' chordfs disk adopt "$(peer a)" "$d/b.disk1"
fails_saying 'not a data disk' chordfs disk adopt "$(peer a)" "$d/empty"
fails_saying 'has blocks of ring' chordfs disk adopt "$(peer a)" "$d/stranger.disk" --force
fails_saying 'disk adopt' chordfs disk add "$(peer a)" "$d/stranger.disk"

step "a node with a new first disk adopts the disks that it is given, and copies no fragment"
lose_first_disk c
start_host c a
wait_until "all fragments exist" 300 is_calm
is "bytes copied" "$(metric chordfs_fetched_bytes_total a b c)" 0
is "lost nodes" "$(status "j['lost']")" '[]'

step "a node that has left joins again with the same directories"
small_disks 96 d
small_disks 1024 d.disk
start_host d a
wait_until "all fragments exist" 300 is_calm
leave_node d a
start_host d a
wait_until "all fragments exist" 300 is_calm
has_failed_disks 0 || fail "$(status_text)"

step "a frozen node gives up a disk that was adopted meanwhile"
kill -STOP "${node_pid[d]}"
chordfs disk adopt "$(peer a)" "$d/d.disk"
kill -CONT "${node_pid[d]}"
wait_until "the disk counts as failed there" 120 has_failed_disks 1
chordfs disk forget "$(peer d)" "$d/d.disk" --force
leave_node d a
wait_until "all fragments exist" 300 is_calm

step "after the loss of two first disks, recover takes identities, and the command adopts the disks"
identities=("$(node_field b node | cut -c 1-8)" "$(node_field c node | cut -c 1-8)")
for name in b c; do lose_first_disk "$name"; done
for name in b c; do start_node "$name" a; done
chordfs recover "${identities[@]}" --yes
wait_until "status asks for verify" 60 holds "j['needs_verify']"
wait_until "status reports the loss" 120 holds "j['lost_blocks'] > 0"
status_text | contains 'chordfs disk adopt'
if status_text | contains 'you can lose any'; then fail "status promises too much: $(status_text)"; fi
for name in b c; do chordfs disk adopt "$(peer "$name")" "$d/$name".disk{1,2}; done
wait_until "the file can be read" 120 is_intact file
wait_until "verify finds nothing" 300 verifies a
wait_until "status is content" 120 holds "not j['needs_verify'] and j['lost_blocks'] == 0"
finish
