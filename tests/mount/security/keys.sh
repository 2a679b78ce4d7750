#!/usr/bin/env bash
# Who has no key gets nothing, and who has one gets what its role allows: other users of the machine, tokens, sessions of
# others, revoked mounts and nodes.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

root_keys=$CHORDFS_KEYS
as() { CHORDFS_KEYS=$work/keys-$1 "${@:2}"; }  # as MEMBER COMMAND...
says() { grep -qF -- "$1" "$work/log/must_fail.out" || { cat "$work/log/must_fail.out" >&2; fail "it does not say: $1"; }; }
token() { chordfs invite "$@" --via "$(peer a)" --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["token"])'; }
join() { as "$1" chordfs join "$(peer a)" "$(token "${@:2}")" >/dev/null || fail "$1 cannot join"; }  # join MEMBER WHOM...
name_of() { as "$1" chordfs join "$(peer a)" "$(token mount)" --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["name"])'; }
mount_as() {  # mount_as MEMBER NAME VIA...
  CHORDFS_KEYS=$work/keys-$1
  mount_ring "${@:2}"
  CHORDFS_KEYS=$root_keys
}

start_ring a b c
mount_ring m a b c
echo text >"$(at m)/file"
[ "$(stat -c %a "$root_keys"):$(stat -c %a "$root_keys"/*.pem)" = 700:600 ] || fail "others can read the key"

# ---- Other users ----

if root_for "acting as another user"; then
  chmod 755 "$work" "$work/mnt"
  install -D -m 755 -t "$work/programs" "$bin/chordfs" "$bin/chordfs-mount"
  mkdir "$work/home"
  chown 65534:65534 "$work/home"
  as_nobody=(setpriv --reuid 65534 --regid 65534 --clear-groups -- env -u CHORDFS_KEYS HOME="$work/home" CHORDFS_TEST="$work")
  must_fail "another user lists the files" "${as_nobody[@]}" "$work/programs/chordfs" ls --via "$(peer a)"
  says 'run "chordfs invite" on a machine of the ring'
  if mknod -m 666 "$work/fuse" c 10 229 2>/dev/null; then  # The machine's own may be for root alone.
    mkdir "$work/home/m"
    must_fail "another user mounts" unshare -m bash -c 'mount --bind "$0/fuse" /dev/fuse && exec "$@"' "$work" \
      "${as_nobody[@]}" "$work/programs/chordfs-mount" "$work/home/m" --via "$(peer a)"
    says 'you have no key for ring'
  else
    skip_part "a mount by another user: making a device is not permitted here"
  fi
  step "another user of the machine gets nothing"
fi

# ---- Roles ----

join reader mount --read-only
as reader chordfs cat /file --via "$(peer a)" | contains text || fail "a reader cannot read"
must_fail "a reader writes" as reader chordfs rm /file --via "$(peer a)"
says 'this needs a key of role rw; yours for ring'
must_fail "a reader sends a node away" as reader chordfs leave "$(peer c)" --force
says 'this needs a key of role admin'
must_fail "a reader invites" as reader chordfs invite mount --via "$(peer a)"
mount_as reader r a
must_fail "a reader's mount is written to" touch "$(at r)/new"
says 'Read-only file system'
[ "$(cat "$(at r)/file")" = text ] || fail "a reader's mount does not read"
join writer mount
echo more | as writer chordfs put - /more --via "$(peer a)" 2>/dev/null || { echo more >more && as writer chordfs put more /more --via "$(peer a)"; }
must_fail "a writer runs a node" as writer "$bin/chordfs-node" "$(free_port)" "$(peer a)" --data "$work/data/writers"
says 'this needs a key of role node'
step "each role gets what it may have"

# ---- Tokens ----

one=$(token mount)
as first chordfs join "$(peer a)" - <<<"$one" >/dev/null || fail "a token from standard input"
as first chordfs join "$(peer b)" "$one" | contains "nothing to do" || fail "with a good key a second call does nothing"
must_fail "a token is used twice" as second chordfs join "$(peer a)" "$one"
says 'this token was used by'
short=$(token mount --for 1s)
sleep 2
must_fail "a token is used too late" as second chordfs join "$(peer a)" "$short"
says 'this token expired'
CHORDFS_KEYS=$work/keys-other
start_node other
CHORDFS_KEYS=$root_keys
must_fail "a token of another ring" as second chordfs join "$(peer other)" "$(token mount)"
says 'is not in the ring that issued this token: check the address'
must_fail "a token that was mistyped" as second chordfs join "$(peer a)" "${one/[a-m]/z}"
stop_node other
step "tokens count once, in time, and for their ring"

chmod 644 "$work"/keys-first/*.pem
must_fail "a key that others can read" as first chordfs ls --via "$(peer a)"
says 'can be read by others: chmod 600 it'
step "a careless key is refused"

# ---- Sessions ----

# Only who leads a session's arc can close it, so the leaders must have settled.
wait_whole a
hostile() { CHORDFS_TEST_ARCS=$arcs python3 "$here/security/hostile_peer.py" "${node_port[$1]}" "$2"; }  # hostile NODE KIND
for node in a b c; do hostile $node list_sessions; done >sessions
for node in a b c; do as writer hostile $node close_sessions <sessions; done >closed
refused=$(awk '{ sum += $2 } END { print sum }' closed)
[ "$refused" -ge 2 ] || fail "$refused attempts to close the sessions of two mounts were refused"
echo 'still mine' >>"$(at m)/file"
sync "$(at m)/file" || fail "somebody else has closed the mount's session"
step "others' sessions stay open: $refused attempts refused"

# ---- Blocks ----

head -c 1M /dev/urandom >large
chordfs put large /large --via "$(peer a)"
find "$work"/data/[abc]/blocks -type f ! -name '.*' -printf '%f\n' | sort -u >blocks
for node in a b c; do as writer hostile $node drop_blocks <blocks; done | sort -u | cmp - blocks || fail "no leader was asked"
chordfs cat /large --via "$(peer a)" | cmp - large || fail "a client has deleted a block that a file names"
step "a block that a file names stays, whatever a client asks for"

# ---- Revoking ----

mount_as writer w b
echo w >"$(at w)/written"
chordfs revoke "$(name_of writer)" --via "$(peer a)" >/dev/null
shut_out() { ! timeout 20 stat "$(at w)/written" 2>/dev/null && ! timeout 20 touch "$(at w)/again" 2>/dev/null; }
wait_until "the revoked mount gets nothing any more" 60 shut_out
must_fail "a revoked member's command" as writer chordfs ls --via "$(peer c)"
says 'was revoked: join with a new token'
[ ! -e "$(at m)/again" ] || fail "a revoked mount has written"
fusermount3 -uz "$(at w)"
wait "${mount_pid[w]}" 2>/dev/null || true
unset 'mount_pid[w]'
step "a revoked mount is shut out"

join host2 node
CHORDFS_KEYS=$work/keys-host2
start_node d a
CHORDFS_KEYS=$root_keys
wait_until "the ring has 4 nodes" 60 ring_has a 4
wait_whole a
chordfs revoke "$(name_of host2)" --via "$(peer a)" >/dev/null
wait_until "the others have given the revoked node up" 120 grep -q "node $(peer d) has not answered" "${node_log[a]}"
wait_until "the revoked node is out of the ring" 120 ring_has a 3
must_fail "the revoked node's user" as host2 chordfs ls --via "$(peer b)"
says 'was revoked'
[ "$(head -1 "$(at m)/file")" = text ] || fail "the files are gone"
kill_node d
step "a revoked node is out of the ring"

chordfs keys --log --via "$(peer a)" | contains 'revoked' || fail "the log of keys"
chordfs keys --json --via "$(peer a)" | python3 -c '
import json, sys
keys = json.load(sys.stdin)
assert sum(member["revoked"] is not None for member in keys["members"]) == 2, keys
assert {member["role"] for member in keys["members"]} == {"ro", "rw", "node"}, keys'

# ---- All keys are lost. ----

unmount_ring m
unmount_ring r
for node in a b c; do stop_node "$node"; done
rm -r "$root_keys"
must_fail "a node without its key" "$bin/chordfs-node" "${node_port[a]}" --data "$work/data/a"
says 'restore the key or join again; if all keys are lost, start one node with --new-ring-key'
node_options=(--new-ring-key)
launch_node a
node_options=()
wait_until "there is a new key" 60 test -d "$root_keys"
launch_node b a
launch_node c a
for node in a b c; do node_serves "$node"; done
mount_ring m a
grep -q text "$(at m)/file" || fail "the files are gone with the keys"
step "with new keys the ring goes on"
finish
