#!/usr/bin/env bash
# Six nodes, three quarters full, are rebooted in turn while a program writes: it sees no error, the trash stays, and at most
# twice what was written meanwhile is copied. reboots.sh [CODE [SECONDS]]: a long downtime runs with the default evict-after.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

nodes=(a b c d e f)
arcs=16
downtime=${2:-6}
[ "$downtime" -gt 60 ] || host_options=(--evict-after 2)
host_options+=(--maintenance-on-stop 15min)
small_disks 256 "${nodes[@]}"
for disk in disk1 disk2; do small_disks 128 "${nodes[@]/%/.$disk}"; done
start_hosts "${nodes[@]}"
chordfs coding "${1:-4+2}"
mount_ring m a b c

space() { df -m --output="$1" "$(at m)" | tail -n 1; }
mkdir "$(at m)/fill"
for ((i = 0; $(space used) * 4 < $(space size) * 3; ++i)); do
  dd if=/dev/urandom of="$(at m)/fill/$i" bs=1M count=16 conv=fsync status=none
done
put_random letter 100K
chordfs rm /letter
wait_until "all replicas exist" 300 is_calm
step "$(space used) of $(space size) MiB are used"

# The pace is such that the ring does not fill up.
write_and_read() {
  local i
  for ((i = 0; ; ++i)); do
    [ ! -e "$work/stop" ] || return 0
    head -c 256K /dev/urandom >"$work/piece"
    dd if="$work/piece" of="$(at m)/written/$i" bs=256K conv=fsync status=none || return
    dd if="$(at m)/written/$i" bs=256K iflag=direct status=none | cmp - "$work/piece" || return
    dd if="$(at m)/fill/$((i % 8))" of=/dev/null bs=1M skip=$((i % 16)) count=1 iflag=direct status=none || return
    sleep "$(awk "BEGIN { print $downtime / 60 }")"
  done
}
mkdir "$(at m)/written"
write_and_read &
writer=$!
background+=("$writer")
copied=$((-$(metric chordfs_fetched_bytes_total "${nodes[@]}")))
for name in "${nodes[@]}"; do
  chordfs maintenance "$(peer "$name")"
  # A node counts from 0 after each start.
  copied=$((copied + $(metric chordfs_fetched_bytes_total "$name")))
  stop_node "$name"
  sleep "$downtime"
  other=$([ "$name" = a ] && echo b || echo a)
  start_host "$name" "$other"
  chordfs status --wait >/dev/null
  running "$writer" || fail "the program has seen an error"
done
: >"$work/stop"
wait "$writer" || fail "the program has seen an error"
wait_until "all replicas exist" 300 is_calm
copied=$((copied + $(metric chordfs_fetched_bytes_total "${nodes[@]}")))
written=$(($(find "$(at m)/written" -type f | wc -l) * 256 * 1024))
step "$((written >> 10)) KiB were written, and $((copied >> 10)) KiB copied"
[ "$copied" -le $((2 * written)) ] || fail "more than twice as much was copied"
chordfs restore /letter
is_intact letter
finish
