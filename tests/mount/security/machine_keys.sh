#!/usr/bin/env bash
# Revoking a machine ends all its keys and tokens, and `chordfs` finds the ring without a local node.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
isolated || skip "giving a machine another name needs root"

start_ring a b c
via=$(peer a)
token() { chordfs invite "$@" --via "$via" --json | field 'j["token"]'; }
# A user namespace gives the command another user's name, and leaves it the files of root.
join_as() {  # join_as KEYS HOST USER ROLE
  # shellcheck disable=SC2016
  CHORDFS_KEYS=$work/$1 unshare --uts sh -ec 'hostname "$0"; exec unshare --map-user="$1" "$2" join "$3" "$4"' "$2" "$3" \
    "$bin/chordfs" "$via" "$(token "$4")" >/dev/null
}
members() { chordfs keys --via "$via" --json | field 'tuple(sorted(m["name"] for m in j["members"] if "db" in m["name"] and not m["revoked"]))'; }

join_as root db2 root admin
join_as daemon db2 daemon node
join_as successor db2 root mount
join_as neighbour db22 root mount
back_door=$(CHORDFS_KEYS=$work/root token admin)
CHORDFS_KEYS=$work/root mount_ring m a
chordfs revoke db2 --via "$via" >"$work/log/out"
is "the members that are left" "$(members)" "('db2-2', 'db22')"
grep -q 'db2-2 is still a member' "$work/log/out" || fail "revoke says: $(cat "$work/log/out")"
CHORDFS_KEYS=$work/again fails_saying withdrawn chordfs join "$via" "$back_door"
wait_until "the mount logs that it is revoked" 60 grep -q 'error.*the ring refuses this mount.*revoked' "$work/log/mount-m.1.log"
kill_mount m
step "a machine loses both keys and its token, and its mount says so"

long=storage-node-07.europe-west4-a.c.acme-production-1234.internal
join_as long_root "$long" root admin
join_as long_daemon "$long" daemon node
chordfs revoke "$long" --via "$via" >"$work/log/out"
is "the keys revoked of a host whose name does not fit beside a user's" "$(grep -c 'is revoked' "$work/log/out")" 2
join_as other_admin admin-host root admin
node_key=$(chordfs keys --via "$via" --json | field '[m["name"] for m in j["members"] if m["role"] == "node" and not m["revoked"]][0]')
CHORDFS_KEYS=$work/other_admin fails_saying 'go on accepting it' chordfs revoke "$node_key" --via "$via"
step "a long host name loses both keys, and a key that the ring would go on accepting is refused"

unused=$(token node)
chordfs revoke --token "$unused" --via "$via" >/dev/null
CHORDFS_KEYS=$work/again fails_saying withdrawn chordfs join "$via" "$unused"
fails_saying 'no such token' chordfs revoke --token "$unused" --via "$via"
chordfs invite node --via "$via" 2>&1 >/dev/null | contains -E '^chordfs setup [0-9.:]+ [a-z2-7]+$' || fail "invite prints no setup line"
step "a token is withdrawn"

export CHORDFS_KEYS=$work/neighbour
chordfs mkdir /without-via
CHORDFS_KEYS=$work/keys stop_node a
is "the listing while the node of join is down" "$(chordfs ls /)" without-via/
must_fail "another node than the one that was named" chordfs ls / --via "$via"
# With the keys of two rings the command cannot know which one is meant.
CHORDFS_KEYS=$work/keys start_node second
cp -n "$work"/keys/*.pem "$CHORDFS_KEYS/"
fails_saying 'no node answered' chordfs rm -r /without-via
step "the command remembers the nodes of its ring"

CHORDFS_KEYS=$work/other_admin chordfs revoke "$node_key" --only --force --via "$(peer b)" >"$work/log/out"
grep -q 'except the 2 that have it' "$work/log/out" || fail "revoke --force says: $(cat "$work/log/out")"
step "--force revokes a key that the nodes share"
finish
