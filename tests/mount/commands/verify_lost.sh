#!/usr/bin/env bash
# The only holder of some blocks is lost and forgotten, so the remaining node sees nothing wrong. chordfs verify names
# each damaged file: in the tree, in the trash and in a snapshot.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=1
small_disks 512 a b
node_options=(--evict-after 5 --replicas 1 --host one)
start_node a
node_options=(--evict-after 5 --host two)
start_node b a
CHORDFS_VIA=$(via a b)
export CHORDFS_VIA
at_rest() { holds "len(j['nodes']) == 2 and j['bytes_left'] + j['arcs_surplus'] == 0"; }
both_hold_blocks() {
  head -c 40000 /dev/urandom >"$work/probe"
  chordfs put "$work/probe" "/probe$RANDOM" >/dev/null
  [ "$(blocks_of a)" -gt 0 ] && [ "$(blocks_of b)" -gt 0 ]
}
wait_until "both nodes hold blocks" 120 both_hold_blocks
wait_until "the ring is at rest" 120 at_rest

mount_ring m a b
m=$(at m)
fill() { for number in $(seq 30); do head -c 40000 /dev/urandom | dd of="$1/$number" conv=fsync bs=40000 iflag=fullblock status=none; done; }
mkdir -p "$m"/{live,trashed,top/overwritten}
for folder in live trashed top/overwritten; do fill "$m/$folder"; done
rm -r "$m/trashed"
chordfs snapshot /top monday
truncate -s 0 "$m"/top/overwritten/*
unmount_ring m
wait_until "verify is clean" 120 verifies a

step "the node without the metadata is lost"
lost=b kept=a
if [ "$(chordfs ring --json | field "[n['endpoint'] for n in j['nodes'] if n['copies'] == 0][0]")" = "$(peer a)" ]; then lost=a kept=b; fi
kill_node $lost
answer() { python3 "$here/lib/terminal.py" 'Forget it|chordfs forget:' "$1"$'\n' "$bin/chordfs" forget "$(peer $lost)" >"$work/log/forget"; }
declines() { ! answer n && grep -q 'forgotten' "$work/log/forget"; }
wait_until "forget knows that it is lost" 120 declines
contains 'may have the only replica' "$work/log/forget" || fail "forget does not ask: $(cat "$work/log/forget")"
contains 'is not forgotten' "$work/log/forget" || fail "forget ignores the answer: $(cat "$work/log/forget")"
forgets() { chordfs forget "$(peer $lost)" >"$work/log/forget" 2>&1; }
wait_until "it is forgotten" 120 forgets
wait_whole $kept

must_fail "verify" chordfs verify --json
cp "$work/log/must_fail.out" "$work/log/report"
lost_in() {
  field "' '.join(sorted(f['path'] for f in j['findings'] if (f['kind'], f.get('where')) == ('block_lost', '$1') and 'probe' not in f['path']))" \
    <"$work/log/report"
}
unreadable() {
  local file
  for file in "$m$1"/*; do cat "$file" >/dev/null 2>&1 || echo "${file#"$m"}"; done | xargs
}
in_trash=$(lost_in trash)
chordfs restore -r /trashed
mount_ring m $kept
for area in live:/live snapshot:/top/.snapshots/monday/overwritten; do
  expected=$(unreadable "${area#*:}")
  [ -n "$expected" ] || fail "no block was lost in $area"
  is "the damaged files in $area" "$(lost_in "${area%:*}")" "$expected"
done
is "the damaged files in the trash" "$in_trash" "$(unreadable /trashed)"
fails_saying '^  in /top/.snapshots/monday/overwritten/\|^  in /live/' chordfs verify
step "verify names exactly the files that cannot be read"

mkdir "$m/rewritten"
head -c 1M /dev/urandom >"$work/old"
dd if="$work/old" of="$m/rewritten/file" bs=1M conv=fsync status=none
chordfs snapshot /rewritten before
echo new | dd of="$m/rewritten/file" conv=fsync status=none
find "$work/data/$kept/blocks" -type f -size +900k -exec dd if=/dev/zero of={} bs=64 seek=100 count=1 conv=notrunc status=none \;
must_fail "verify" chordfs verify --json
is "the paths of a bad block that only a snapshot has" \
  "$(field "{f['path'] for f in j['findings'] if f.get('path', '').startswith('/rewritten')}" <"$work/log/must_fail.out")" \
  "{'/rewritten/.snapshots/before/file'}"
no_verify "blocks are lost on purpose"
finish
