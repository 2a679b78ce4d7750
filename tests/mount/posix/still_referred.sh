#!/usr/bin/env bash
# What the kernel still refers to stays, whoever took its last name away: working directories, open directories, bind
# mounts, descriptors of O_PATH, running programs. Once nothing refers to it, its room is free, also where another mount
# remembers its name. File handles outlast a mount.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a
mount_ring one a
mount_ring two a
one=$(at one)
two=$(at two)
mkdir "$work/native"
has_inodes() { [ "$(inodes_in_ring a)" -le "$1" ]; }

# A new leader purges nothing for 12 s: what is compared here must not rest on that.
: >"$one/first"
before=$(inodes_in_ring a)
rm "$one/first"
purged() { [ "$(inodes_in_ring a)" -lt "$before" ]; }
wait_until "a removed file is purged" 60 purged
step "a removed file is purged"
before=$(inodes_in_ring a)

refer() { CHORDFS_TEST=$work python3 "$here/posix/still_referred.py" "$@"; }
refer "$work/native" "$work/native" 0 >"$work/expected" || fail "in a native directory: $(cat "$work/expected")"
# Long enough for the arcs' leaders to purge whatever nobody speaks for, or has spoken for once only.
refer "$one" "$one" 30 >"$work/same" & same_mount=$!
mkdir "$one/other"
refer "$one/other" "$two/other" 30 >"$work/other" & other_mount=$!
wait $same_mount || fail "on one mount: $(cat "$work/same")"
wait $other_mount || fail "removed by another mount: $(cat "$work/other")"
same "$work/expected" "$work/same" "what was removed, and is in use"
same "$work/expected" "$work/other" "what another mount removed, and is in use"
step "what is in use stays: $(wc -l <"$work/expected") calls as on a disk, also where another mount removed it"

mkdir "$one/many"
for i in $(seq 300); do echo "$i" >"$one/many/$i"; done
ls -l "$two/many" >"$work/listed"
cat "$two"/many/* >"$work/read"
rm -r "$one/many" "$one/other"
wait_until "what nobody uses is purged, though two mounts have seen it" 90 has_inodes "$before"
step "300 files that another mount remembers are purged"

if root_for "using bind mounts and file handles"; then
  echo kept >"$one/exported"
  refer handle "$one/exported" "$work/handle"
  remount_ring one a
  [ "$(refer by_handle "$one" "$work/handle")" = kept ] || fail "a file handle after a remount"
  step "a file handle names its file after a remount"
fi
finish
