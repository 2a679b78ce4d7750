#!/usr/bin/env bash
# A node finds its way back after a key was revoked; a node starts on a read-only root; --replace follows a changed link.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=2
start_ring a b c
CHORDFS_VIA=$(via a b c)
export CHORDFS_VIA
wait_whole a
enrol() { CHORDFS_KEYS=$work/keys-$1 chordfs join --json "$(peer "$2")" "$(chordfs invite node --json | field "j['token']")" | field "j['name']"; }

step "while one node is down, arc 0 goes to a node whose key it has never seen"
chordfs revoke "$(enrol retired a)"
sleep 3  # Nodes hear of it with their next requests.
leads() { chordfs locate / | contains "^ *node .*$(peer "$1")\b"; }
# Positions are random. With the nearest node down, a new one soon lands nearer to the arc than the other two.
for down in a b c; do ! leads $down || break; done
up=a
[ "$down" != a ] || up=b
stop_node "$down"
enrol new "$up" >/dev/null
for try in $(seq 100); do
  CHORDFS_KEYS=$work/keys-new start_node "new$try" $up
  wait_until "the ring has 3 nodes" 60 ring_has $up 3
  ! leads "new$try" || break
  leave_node "new$try" $up --force >/dev/null
done
leads "new$try" || fail "no new node has come to lead arc 0"
restart_node "$down"
wait_whole "$down"

step "--replace runs the program that a link leads to now"
mkdir old new current
for version in old new; do cp "$bin/chordfs-mount" $version; done
ln -s ../old/chordfs-mount current/chordfs-mount
bin=$work/current mount_ring m a
ln -sf ../new/chordfs-mount current/chordfs-mount
current/chordfs-mount --replace "$(at m)"
is "the program" "$(readlink "/proc/$(server_of m)/exe")" "$work/new/chordfs-mount"

step "a node whose only writable place is its data directory starts, and comes back"
if root_for "a read-only root"; then
  for start in 'a new ring' 'back in its ring'; do
    # shellcheck disable=SC2016
    CHORDFS_TEST=$work env -u CHORDFS_KEYS -u CHORDFS_NOTES unshare --mount sh -ec 'mount -t tmpfs -o ro none "$1"; shift; exec "$@"' \
      node /var/lib "$bin/chordfs-node" "$(free_port)" --arcs 2 --data "$work/data/alone" >"$work/log/alone" 2>&1 &
    wait_until "the node serves" 60 serving_or_dead $! "$work/log/alone"
    grep -q "$start" "$work/log/alone" || fail "$(cat "$work/log/alone")"
    kill $!
    wait $!
    : >"$work/log/alone"
  done
fi
finish
