#!/usr/bin/env bash
# Mounts append to one log, follow it, and share a database; write-only handles meet the page cache.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
for name in one two three; do mount_ring $name a b c; done
# Without root the reader's mount stays writable.
read_only=$(at two)
if [ "$EUID" = 0 ]; then
  read_only=$(at read_only)
  mkdir "$read_only"
  mount --bind -o ro "$(at two)" "$read_only"
fi
python3 -B "$here/coherence/sharing.py" "$read_only" "$(at one)" "$(at two)" "$(at three)" || fail "shared files"
[ "$EUID" != 0 ] || umount -i "$read_only"
finish
