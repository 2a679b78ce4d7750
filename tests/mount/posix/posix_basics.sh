#!/usr/bin/env bash
# Some thousand calls, each done on the mount and in a native directory: results, errno and attributes are the same.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
mount_ring m a
mkdir "$work/native" "$(at m)/ring"
root_for "testing owners and other users' permissions" || true
scenarios=()
# In memory, where old_kernel.sh has its native directory, Linux 6.1 keeps no attributes of users.
[ -z "${CHORDFS_TEST_BRIEF-}" ] || scenarios=(rename_special links unlink_while_open modes owners times)
python3 "$here/posix/posix_basics.py" "$work/native" "$(at m)/ring" "${scenarios[@]}" | tee "$work/log/scenarios"
if grep -q 'not in the native directory' "$work/log/scenarios"; then
  skip_part "the file system of $work lacks a feature to compare with"
fi
finish
