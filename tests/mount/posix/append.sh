#!/usr/bin/env bash
# What was written to a file is there when it is read, though the kernel had its pages in memory: `cat log; echo x >>log;
# cat log`, and every other way to write past them.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

steps=("$(sized 100 600)" "$(sized 300 3000)")
[ -z "${CHORDFS_TEST_BRIEF-}" ] || steps=(100 300)
start_ring a
mount_ring one a
one=$(at one)

echo first >"$one/log"
cat "$one/log" >/dev/null
echo second >>"$one/log"
[ "$(tr '\0' 0 <"$one/log")" = $'first\nsecond' ] || fail "a line that was appended: $(od -c "$one/log")"
step "cat log; echo x >>log; cat log"

python3 -B "$here/posix/append.py" "$one" "${steps[@]}" || fail "what was written is not what is read"
step "written by O_APPEND, O_DIRECT, memory, fallocate, copy_file_range, read in between: always what was written"
finish
