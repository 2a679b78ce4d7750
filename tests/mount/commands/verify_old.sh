#!/usr/bin/env bash
# Against nodes of version 0.3, chordfs verify still finds a live file's lost block, and says what it could not check.
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../released/folder.sh"
released=$released_folder/52decf3
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
need_release 52decf3

arcs=4
bin=$released start_node a
CHORDFS_VIA=$(peer a)
export CHORDFS_VIA
head -c 40000 /dev/urandom >"$work/file"
chordfs mkdir /folder
chordfs put "$work/file" /folder/file >/dev/null
# An administrator's key was enough for version 0.3.
token=$(chordfs invite admin --json | field "j['token']")
export CHORDFS_KEYS=$work/keys-admin
chordfs join "$(peer a)" "$token" >/dev/null
wait_until "verify is clean" 120 verifies a
contains '^not checked: the metadata, snapshots and trash of 4 arcs' "$work/log/verify" || fail "$(cat "$work/log/verify")"

find "$work/data/a/blocks" -type f -size +30k -exec truncate -s 100 {} +
must_fail "verify" chordfs verify --json
is "what is lost" "$(field "[f['path'] for f in j['findings'] if f['kind'] == 'block_lost']" <"$work/log/must_fail.out")" "['/folder/file']"
step "a lost block is found by a walk of the tree"
no_verify "a block is lost on purpose"
finish
