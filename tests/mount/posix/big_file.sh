#!/usr/bin/env bash
# A file of half a GiB at full size (CHORDFS_TEST_MIB: another size) that compresses in no way, written through one
# mount and read by another through another node.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

mib=${CHORDFS_TEST_MIB:-$(sized 48 512)}
# Always the same bytes: AES in counter mode under a fixed key.
generate() {
  set +o pipefail
  openssl enc -aes-256-ctr -nosalt -K "$(printf '%064d' 20)" -iv "$(printf '%032d' 0)" -in /dev/zero 2>/dev/null |
    head -c $((mib * 1024 * 1024))
}
start_ring a b c
mount_ring writer a
mount_ring reader c

expected=$(generate | sha256sum)
start=$EPOCHREALTIME
generate | dd of="$(at writer)/big" bs=1M iflag=fullblock conv=fsync status=none
speed() { echo "$mib $start $EPOCHREALTIME" | awk '{ printf "%.0f MiB/s", $1 / ($3 - $2) }'; }
step "written and synced: $mib MiB, $(speed)"

[ "$(stat -c %s "$(at reader)/big")" -eq $((mib * 1024 * 1024)) ] || fail "size: $(stat -c %s "$(at reader)/big")"
start=$EPOCHREALTIME
[ "$(sha256sum <"$(at reader)/big")" = "$expected" ] || fail "SHA-256 differs"
step "read through another node, $(speed): $expected"

# From the middle, not aligned to anything.
middle=$(sized 30000002 300000002)
cmp <(generate | tail -c "+$middle" | head -c 5000000) <(tail -c "+$middle" "$(at reader)/big" | head -c 5000000) ||
  fail "a piece from the middle differs"
chordfs keep-deleted 0 --via "$(peer a)"
rm "$(at reader)/big"
must_fail "stat of what the other mount has removed" stat "$(at writer)/big"
# The nodes' preallocated logs alone are larger than a file of the short size, so that size counts only the blocks.
counted=("$work/data")
full_size || counted=("$work"/data/*/blocks)
stored() { du -scm "${counted[@]}" 2>/dev/null | tail -n 1 | cut -f 1; }
shrunk() { [ "$(stored)" -lt $((mib / 2)) ]; }
wait_until "the nodes give the space back (they hold $(stored) MiB)" 120 shrunk
step "a piece from the middle; removed, and the nodes hold $(stored) MiB"
finish
