#!/usr/bin/env bash
# Programs on two mounts append large records to one file at once: each stands there in one piece.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a
mount_ring one a
mount_ring two a
python3 -B "$here/coherence/append_whole.py" "$(at one)" "$(at two)" || fail "records are torn"
finish
