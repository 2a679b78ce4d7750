#!/usr/bin/env bash
# A directory of 8,000 files at full size (CHORDFS_TEST_ENTRIES: others): created, listed, asked for each, half removed,
# listed again; by two mounts.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
mount_ring one a
mount_ring two b
python3 "$here/posix/many_entries.py" "$(at one)/many" "$(at two)/many" "${CHORDFS_TEST_ENTRIES:-$(sized 600 8000)}"
finish
