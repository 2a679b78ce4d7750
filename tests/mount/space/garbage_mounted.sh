#!/usr/bin/env bash
# A mount's worker is killed, or replaced, while a program writes. The blocks that it had not committed are collected
# although the mount and its session live on.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

node_options=(--sweep-every 1)
start_ring a
chordfs keep-deleted 0 --via "$(peer a)"
mount_ring m a
m=$(at m)
head -c 12M /dev/urandom >"$work/contents"
mkfifo "$work/pipe"

kill_worker() { kill -9 "$(server_of m)"; }
replace_worker() { "$bin/chordfs-mount" --replace "$m"; }
has_more_blocks_than() { [ "$(blocks_of a)" -gt "$1" ]; }
has_no_blocks() { [ "$(blocks_of a)" -eq 0 ]; }

for end_worker in kill_worker replace_worker; do
  dd if="$work/pipe" of="$m/file" bs=1M iflag=fullblock conv=fsync status=none &
  background=($!)
  # The pipe keeps the file open, so its blocks are stored some time before they are committed.
  {
    for part in 0 1 2; do
      before=$(blocks_of a)
      dd if="$work/contents" bs=4M skip=$part count=1 status=none >&3
      wait_until "a block is stored" 120 has_more_blocks_than "$before"
      [ $part -ne 1 ] || $end_worker 3>&-
    done
  } 3>"$work/pipe"
  wait "${background[0]}" || fail "the writer failed"
  background=()
  chordfs cat /file --via "$(peer a)" | cmp - "$work/contents" || fail "the file is damaged"
  rm "$m/file"
  wait_until "all blocks are gone" 120 has_no_blocks
  step "$end_worker: the file was whole, and no block is left of it"
done

if linux_is_at_least 6.18; then
  mount_ring other a
  for name in open closed; do cp "$work/contents" "$m/$name"; done
  exec 7<"$m/open"
  replace_worker 7<&-
  rm "$(at other)"/{open,closed}
  blocks=$(blocks_of a)
  has_fewer_blocks() { ! has_more_blocks_than $((blocks - 1)); }
  wait_until "the closed file's blocks go" 120 has_fewer_blocks
  cmp - "$work/contents" <&7 || fail "the open file is damaged"
  exec 7<&-
  wait_until "the open file's blocks go" 120 has_no_blocks
  step "files that only an earlier worker has looked up give their space back when another mount removes them"
fi
finish
