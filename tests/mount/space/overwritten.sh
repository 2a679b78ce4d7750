#!/usr/bin/env bash
# A file that is overwritten at random ten times takes at most twice its size, and reads right on both mounts. Its
# snapshot and its mtime stay as they were. A large tree is spread over many arcs.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

mib=$(sized 8 64)
# Overwrites a local and a mounted file alike, and compares pages on the way.
overwrite() {
  python3 - "$work/image" "$(at m)/d/image" "$mib" "$1" <<'PY'
import os, random, sys
random.seed(sys.argv[4])
local, mounted = (os.open(path, os.O_RDWR) for path in sys.argv[1:3])
pages = int(sys.argv[3]) * 256
for i in range(pages * int(sys.argv[4])):
    data, at = random.randbytes(4096), 4096 * random.randrange(pages)
    for file in (local, mounted):
        os.pwrite(file, data, at)
    if i % 128 == 127:
        os.fsync(mounted)
        os.posix_fadvise(mounted, 0, 0, os.POSIX_FADV_DONTNEED)
        at = 4096 * random.randrange(pages)
        assert os.pread(mounted, 20000, at) == os.pread(local, 20000, at), at
os.utime(mounted, (1, 1000))
os.close(mounted)
PY
}
is_compact() { [ "$(chordfs ring --json | field "j['nodes'][0]['block_bytes']")" -le $((2 * mib << 20)) ]; }

start_node a
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
mount_ring m a
mount_ring other a
mkdir "$(at m)/d"
head -c "${mib}M" /dev/urandom >"$work/image"
cp "$work/image" "$(at m)/d/image"
overwrite 1
cp "$work/image" "$work/before"
chordfs snapshot /d before
overwrite 2
cmp "$work/before" "$(at other)/d/.snapshots/before/image"
chordfs snapshot rm /d before
overwrite 7
wait_until "the file takes at most twice its size" 120 is_compact
cmp "$work/image" "$(at other)/d/image"
is "mtime" "$(stat -c %Y "$(at other)/d/image")" 1000
step "$mib MiB take $(chordfs ring --json | field "j['nodes'][0]['block_bytes'] >> 20") MiB"

for dir in $(seq 40); do
  mkdir -p "$(at m)/tree/$dir"
  (cd "$(at m)/tree/$dir" && seq 250 | xargs touch)
done
arc_bits=$(chordfs ring --json | field "j['arcs'].bit_length() - 1")
most=$(find "$(at m)/tree" -printf '%i\n' | python3 -c '
import collections, sys
print(max(collections.Counter(int(ino) >> 64 - int(sys.argv[1]) for ino in sys.stdin).values()))' "$arc_bits")
[ "$most" -le 7000 ] || fail "$most of 10,041 inodes are in one arc"
finish
