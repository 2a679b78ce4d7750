#!/usr/bin/env bash
# The memory of a mount is bounded by --cache-size, and does not grow with the files that came and went.
# CHORDFS_MEMORY_FILES (600) a round, CHORDFS_MEMORY_ROUNDS (6): more by hand.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

files=${CHORDFS_MEMORY_FILES:-600} rounds=${CHORDFS_MEMORY_ROUNDS:-6}
start_ring a
mount_options=(--cache-size 16M)
mount_ring small a
# With huge pages the bound below is exceeded only now and then, on a busy machine.
grep -qP '^THP_enabled:\t0' "/proc/$(server_of small)/status" || fail "a mount with a small cache uses huge pages"
mkdir "$(at small)/work"
python3 "$here/space/memory.py" "$(at small)/work" "$(server_of small)" "$files" "$rounds" >"$work/rounds" || fail "the rounds"
sed 's/^/      KiB held, KiB at most: /' "$work/rounds"
# The last round needs no more than those before, which have filled the caches: soon or, on a busy machine, late.
awk '{ before = most; if ($1 > most) most = $1; last = $1 } END { exit last > 1.1 * before }' "$work/rounds" ||
  fail "memory grows: $(cat "$work/rounds")"
# The program itself, the caches, and what is on its way into and out of them.
awk '{ most = $2 } END { exit most > 4 * 16 * 1024 }' "$work/rounds" || fail "16M of caches: $(cat "$work/rounds")"
step "memory stays, over $rounds rounds of $files files and 64 MiB, with caches of 16 MiB"
finish
