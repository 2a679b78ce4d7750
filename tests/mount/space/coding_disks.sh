#!/usr/bin/env bash
# Six nodes with the code 4+2: files are read back without any two block disks, and with damaged fragments. Without three
# disks reads fail, and verify names the files.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

nodes=(a b c d e f)
arcs=16
d=$work/data
small_disks 128 "${nodes[@]}"
small_disks 2048 "${nodes[@]/%/.disk}"
start_hosts "${nodes[@]}"

unmount_disks() {
  local name
  for name in "$@"; do
    mkdir -p "$work/aside/$name"
    mount --bind "$d/$name.disk" "$work/aside/$name"
    umount -l "$d/$name.disk"
  done
}
bring_back() {
  local name
  for name in "$@"; do mount --move "$work/aside/$name" "$d/$name.disk"; done
  wait_until "the disks are back" 120 has_failed_disks 0
  wait_until "all fragments are there" 300 is_calm
}
reads_whole() {
  remount_ring m a
  diff -r "$work/files" "$(at m)/files"
}
is_at_risk() { [ "$(metric chordfs_coded_arcs_at_risk "${nodes[@]}")" -gt 0 ]; }

step "codes that the ring cannot carry are refused"
fails_saying 'needs 7 nodes' chordfs coding 5+2 --force
fails_saying 'chordfs replicas 5' chordfs coding 3+3
fails_saying 'like 4+2' chordfs coding 4
chordfs coding
is "the code" "$(chordfs coding 4 + 2 --json | field "j['coding'], j['done']")" "('4+2', True)"
fails_saying 'needs 3 replicas' chordfs replicas 1 --force
fails_saying 'needs 6 nodes' chordfs leave "$(peer f)" --force

mkdir "$work/files"
for size in 30000 131071 131072 1000001 12582912; do head -c $size /dev/urandom >"$work/files/$size"; done
mount_ring m a
mkdir "$(at m)/files"
# Without the fsync before it, a close whose blocks are stored too slowly leaves the bytes among the metadata.
for file in "$work"/files/*; do dd if="$file" of="$(at m)/files/${file##*/}" bs=1M conv=fsync status=none; done
wait_until "all fragments are there" 300 is_calm
is "a short block" "$(coding_of /files/131071)" "('off', 3)"
is "a long block" "$(coding_of /files/131072)" "('4+2', 6)"
wait_until "data survives two losses, and service one" 60 holds "(j['data_survives'], j['can_lose']) == (2, 1)"
status_text
is "GiB in df" "$(df -BG --output=size "$(at m)" | tail -n 1 | tr -d ' ')" 8G

step "a small read touches one disk"
remount_ring m a
small_read() { dd if="$(at m)/files/1000001" of=/dev/null bs=4k skip="$1" count=1 iflag=direct status=none; }
small_read 10
before=$(metric chordfs_block_read_bytes_total "${nodes[@]}")
small_read 200
is "bytes read from all disks" $(($(metric chordfs_block_read_bytes_total "${nodes[@]}") - before)) 4096

# A node without its block disk rebuilds its fragments beside its records, and moves them back later.
has_only_block_disks() { [ -z "$(find "$d"/?/blocks -ignore_readdir_race -type f)" ]; }
pairs=("a b" "c f")
! full_size || pairs=("a "{b,c,d,e,f} "b "{c,d,e,f} "c "{d,e,f} "d "{e,f} "e f")
for pair in "${pairs[@]}"; do
  step "without the disks of $pair"
  read -r one other <<<"$pair"
  unmount_disks "$one" "$other"
  reads_whole
  wait_until "the disks count as failed" 120 has_failed_disks 2
  bring_back "$one" "$other"
  wait_until "all fragments are on the block disks" 300 has_only_block_disks
done
[ "$(metric chordfs_decodings_total "${nodes[@]}")" -gt 0 ] || fail "no read has needed parity"

step "two damaged fragments of each block are never handed out, and are rebuilt"
fragment_sums() { block_files -name '42*' -exec sha256sum {} + | sed 's| .*/| |' | sort -u; }
fragment_sums >"$work/log/sound"
block_files -name '420[14]*' | while read -r file; do printf damage | dd of="$file" bs=1 seek=20000 conv=notrunc status=none; done
reads_whole
wait_until "verify is clean" 300 verifies a
fragment_sums >"$work/log/rebuilt"
same "$work/log/sound" "$work/log/rebuilt" "the rebuilt fragments differ"

step "verify finds parity that is wrong although its checksums fit"
parity=$(block_files -name '4205*' -size -40k)
python3 "$here/space/wrong_parity.py" "$parity"
fails_saying 'in /files/131072' chordfs verify
wait_until "verify is clean" 300 verifies a
fragment_sums >"$work/log/rebuilt"
same "$work/log/sound" "$work/log/rebuilt" "the parity is still wrong"

step "without three disks"
kill -STOP "${node_pid[@]}"
unmount_disks b d e
kill -CONT "${node_pid[@]}"
wait_until "the disks count as failed" 120 has_failed_disks 3
remount_ring m a
fails_saying 'Input/output error' cp "$(at m)/files/12582912" /dev/null
# The two short files have replicas, which lie on exactly these disks only by chance.
is "the files that verify names" \
  "$({ chordfs verify --json || true; } | field "sorted({f['path'] for f in j['findings'] if f['kind'] == 'block_lost'}
    - {'/files/30000', '/files/131071'})")" \
  "['/files/1000001', '/files/12582912', '/files/131072']"
wait_until "status counts lost blocks" 120 holds "j['lost_blocks'] > 0 and j['data_survives'] == 0"
wait_until "a metric says so" 120 is_at_risk
bring_back b d e
reads_whole
wait_until "verify is clean" 300 verifies a
finish
