#!/usr/bin/env bash
# Files of many small pieces: holes are where a disk has them; copying, emptying and writing again take time in proportion
# to the pieces.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_node a
mount_ring m a
mkdir "$work/native"

for what in ${*:-holes emptied cut copied}; do
  python3 "$here/posix/many_pieces.py" "$what" "$(at m)" "$work/native" || fail "$what"
  step "$what: as it should be"
done
unmount_ring m
finish
