#!/usr/bin/env bash
# A ring is converted from replicas to 4+2 and back, while fio verifies and nodes are killed. A snapshot, the trash and
# a quota do not notice. CHORDFS_TEST_MIB sets the amount of data.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

mib=${CHORDFS_TEST_MIB:-$(sized 48 384)}
start_hosts a b c d e f
mount_ring m a b
mkdir "$(at m)/kept" "$(at m)/busy"
chattr +d "$(at m)/busy"
chordfs quota set "$(at m)/kept" --size 100G
stream() {  # stream FILE OPTION...
  fio --name=stream --filename="$(at m)/kept/$1" --size=$((mib / 3))m --bs=1m --rw=write --verify=crc32c --verify_state_save=0 \
    --fallocate=none --end_fsync=1 "${@:2}" >"$work/log/stream" 2>&1 || fail "$(cat "$work/log/stream")"
}
stream replaced --do_verify=0
chordfs snapshot "$(at m)/kept" before
: >"$(at m)/kept/replaced"
stream removed --do_verify=0
rm "$(at m)/kept/removed"
stream plain --do_verify=0
# Beside a snapshot, arcs may keep blocks of fio's removed files for minutes. So only the inodes of these three are counted.
counted=(-false)
for inode in $(block_files -printf '%f\n' | cut -c 9-24 | sort -u); do counted+=(-o -name "*$inode*"); done
counted=('(' "${counted[@]}" ')')
usage() { chordfs du /kept --json | field "j['bytes'], j['files']"; }
used=$(usage)
wait_until "three replicas take three times the size" 120 takes "$mib" 300 303

keep_verifying() {
  while [ ! -e "$work/stop" ]; do
    fio --name=busy --directory="$(at m)/busy" --size=8m --rw=randwrite --bsrange=4k-1m --direct=1 --fsync=4 --rate=8m \
      --verify=crc32c --verify_fatal=1 --verify_state_save=0 --unlink=1 >"$work/log/fio" 2>&1 || return
  done
}
is_under_way() { holds "j['convert_bytes'] > 0 and (j['seconds_left'] or 0) > 0"; }
convert() {  # convert CODE VICTIM...
  local victim load
  rm -f "$work/stop"
  keep_verifying &
  load=$!
  background+=("$load")
  # The cap makes the conversion last until the nodes have been killed.
  chordfs repair-rate "$((mib / 200 + 1))M" >/dev/null
  chordfs coding "$1" --no-wait
  wait_until "status tells the time to go" 300 is_under_way
  for victim in "${@:2}"; do
    wait_until "$victim may stop" 600 chordfs can-stop "$(peer "$victim")" >/dev/null
    kill_node "$victim"
    step "$victim is killed; $(chordfs coding | sed -n 1p)"
    stream plain --verify_only
    start_host "$victim"
  done
  chordfs repair-rate auto >/dev/null
  touch "$work/stop"
  wait "$load" || fail "$(cat "$work/log/fio")"
  chordfs coding "$1"
  wait_until "all shards are there" 600 is_calm
  wait_until "verify is clean" 600 verifies a
  remount_ring m a b
  stream plain --verify_only
  stream .snapshots/before/replaced --rw=read --readonly --end_fsync=0
  is "the quota's usage" "$(usage)" "$used"
}

step "to 4+2"
convert 4+2 c e
wait_until "the code takes 1.5 times the size" 300 takes "$mib" 150 153 "${counted[@]}"
step "$(block_files "${counted[@]}" -printf '%b\n' | awk '{ sum += $1 } END { printf "%d", sum / 2048 }') MiB are allocated for $mib MiB"

step "a pause holds the conversion"
chordfs rebalance pause
fails_saying 'rebalance resume' chordfs coding off
is "a block" "$(coding_of /kept/plain)" "('4+2', 6)"
chordfs repair-rate 1M >/dev/null
chordfs rebalance resume

step "back to replicas"
convert off d b
wait_until "three replicas take three times the size" 300 takes "$mib" 300 303 "${counted[@]}"
chordfs restore "$(at m)/kept/removed"
stream removed --verify_only
finish
