#!/usr/bin/env bash
# This benchmark times the rounds of a mirror, beside rsync between mounts of the same two rings. It needs root and rsync.
#
#   tools/bench/mirror.sh [FILES [ROUND-TRIP-MS [NODES]]]      default: 100000 50 3. CHORDFS_BIN names the programs' folder
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../tests/mount/lib/lib.sh"
# shellcheck source=tests/mount/lib/sites_lib.sh
. "$here/lib/sites_lib.sh"

files=${1:-100000}
timed() {
  local bytes requests
  bytes=$(link_bytes)
  python3 -c 'import resource, subprocess, sys, time
begun = time.monotonic()
subprocess.run(sys.argv[3:], check=True, stdout=open(sys.argv[1], "wb"))
memory = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> 10
print(f"{sys.argv[2]}: {time.monotonic() - begun:.1f} s, {memory} MiB of memory", end="")' "$work/log/sync" "$@"
  requests=$(last_requests)
  echo ", $((($(link_bytes) - bytes) >> 10)) KiB on the link${requests:+, $requests requests}"
}
change() {  # change DIR FILES COUNT appends to files that are spread over a wide_tree's second half.
  local number
  for number in $(seq $(($2 / 2)) $(($2 / 2 / $3)) $(($2 - 1))); do
    echo more >>"$a/$1/$((number / 1000))/$((number / 100))/$number"
  done
}
overwrite() {  # overwrite FILE SEED PAGES
  python3 -c 'import os, random, sys
file = os.open(sys.argv[1], os.O_RDWR)
for page in random.Random(sys.argv[2]).sample(range(os.fstat(file).st_size >> 12), int(sys.argv[3])):
    os.pwrite(file, os.urandom(4096), page << 12)
os.fsync(file)' "$@"
}

arcs=
start_sites "${2:-50}" "${3:-3}"
for count in $((files / 100)) $((files / 10)) "$files"; do
  wide_tree "$a/$count" "$count"
  add_mirror "/$count" --every 1d
  timed "first copy of $count files" "$bin/chordfs" mirror sync "/$count"
  change "$count" "$count" 1
  timed "one change in $count files" "$bin/chordfs" mirror sync "/$count"
done
for _ in 1 2 3; do
  change "$files" "$files" 100
  timed "100 changes in $files files" "$bin/chordfs" mirror sync "/$files"
done

chordfs mirror rm "/$files" >/dev/null
CHORDFS_KEYS=$work/keys-a mount_ring remote a1
change "$files" "$files" 100
timed "rsync from a mount across the link" rsync -aHAXS --delete "$(at remote)/$files/" "$b/$files/"
change "$files" "$files" 100
timed "rsync between a mount at each site, without the link" rsync -aHAXS --delete "$a/$files/" "$b/$files/"

# Once 40 % of a file's stored bytes are overwritten, compaction moves bytes that have not changed.
mkdir "$a/image"
head -c 64M /dev/urandom >"$a/image/file"
add_mirror /image --every 1d
chordfs mirror sync /image >/dev/null
for round in $(seq 8); do
  overwrite "$a/image/file" "$round" 2048
  sleep 5
  timed "8 MiB of random 4 KiB writes into 64 MiB, round $round" "$bin/chordfs" mirror sync /image
done

wide_tree "$a/narrow" 300
head -c 4M /dev/urandom >"$a/narrow/file"
add_mirror /narrow --every 1d
narrow_link 1mbit
timed "first copy of 300 files and 4 MiB at 1 Mbit/s" "$bin/chordfs" mirror sync /narrow
no_verify "this is a benchmark"
finish
