#!/usr/bin/env bash
# tools/bench: one row measured on a real ring, and some with their counts on a slow disk. When it is stopped in the middle,
# nothing of it is left.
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

rows=home-create,home-create-by-16,create-30k,append-fsync,random-read-4k-by-32
rows+=,image-read,image-reread,shuffled-read,shuffled-reread
"${bench[@]}" --rows "$rows" --flush-time 1 --rounds 1 --scale 0.01 --json figures >table 2>log/bench ||
  { cat log/bench >&2; fail "the benchmark on a slow disk"; }
is "the rows" "$(field "','.join(row['row'] for row in j['rows'])" <figures)" "$rows"
at_least() {  # at_least ROW COUNTER VALUE
  is "$1 has $2 of at least $3" \
    "$(field "{row['row']: row for row in j['rows']}['$1']['targets']['chordfs']['counts']['$2'] >= $3" <figures)" True
}
# Two of three disks have synced when fsync returns.
at_least append-fsync flushes 0.6
at_least append-fsync log_entries 0.6
at_least append-fsync requests 1
at_least shuffled-read link_bytes 1e6
at_least image-read block_reads 0.1
at_least image-read mount_loop_us 1
at_least image-read node_loop_us 1
nothing_left
step "counted on a slow disk"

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
