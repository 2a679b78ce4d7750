#!/usr/bin/env bash
# tools/bench: its shortest row measured on a real ring; and when it is stopped in the middle, nothing of it is left.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

[ "$(id -u)" -eq 0 ] || skip "only root can make the networks that the benchmark measures in"
unshare --net --pid --fork true 2>/dev/null || skip "no network of its own to be had"

mkdir scratch
bench=(env CHORDFS_BIN="$bin" CHORDFS_TEST="$work" "$root/tools/bench/run.sh" --only chordfs --rows mkdir --dir "$work/scratch")
nothing_left() {
  [ -z "$(ls -A scratch)" ] || fail "files are left: $(ls -A scratch)"
  [ -z "$(marked "$work")" ] || fail "processes are left: $(marked "$work")"
}

"${bench[@]}" --rounds 1 --scale 0.05 --json figures >table 2>log/bench || { cat log/bench >&2; fail "the benchmark"; }
grep -qE '^\| mkdir, /s \| [0-9.,]+( †)? \|$' table || { cat table >&2; fail "no such line in the table"; }
python3 -c '
import json, sys
row, = json.load(open(sys.argv[1]))["rows"]
assert row["row"] == "mkdir" and row["targets"]["chordfs"]["median"] > 0, row' figures
nothing_left
step "measured: $(grep mkdir table | head -n 1)"

"${bench[@]}" >table 2>log/bench &
pid=$!
background+=("$pid")
under_way() { [ -n "$(find scratch -name 'node6001.log')" ] || gone "$pid"; }
wait_until "its second node starts" 60 under_way
kill -s TERM "$pid"
code=0
wait "$pid" || code=$?
[ $code -eq 130 ] || { cat log/bench >&2; fail "stopped, it ended with code $code"; }
nothing_left
step "stopped in the middle: nothing is left"
finish
