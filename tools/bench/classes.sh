#!/usr/bin/env bash
# This benchmark compares a directory of a fast class, beside saturated slow disks, with a ring that has only fast disks, and
# with one that has both and no classes. It needs root, fio, 12 GiB of memory and five minutes. CHORDFS_BIN names the folder
# of the programs, and ROUNDS their number.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../tests/mount/lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"
# shellcheck source=tests/mount/lib/classes_lib.sh
. "$here/lib/classes_lib.sh"

arcs=32
cc -shared -fPIC -O2 -DSEEK_US=8000 -DBYTES_PER_US=10 -o "$work/slow_disk.so" "$root/tools/bench/slow_disk.c"
rate() {  # rate FILE fio-OPTION...: prints operations per second.
  fio --name=load --filename="$1" --time_based --runtime=5 --output-format=json "${@:2}" |
    field "round(j['jobs'][0]['read']['iops'] + j['jobs'][0]['write']['iops'])"
}

measure() {  # measure only-fast|classes|mixed
  local name nodes=("$1"{1,2,3}) m load=
  for name in "${nodes[@]}"; do
    small_disks 2048 "$name"
    [ "$1" = only-fast ] || small_disks 2048 "$name.disk-hdd"
  done
  LD_PRELOAD=$work/slow_disk.so start_hosts "${nodes[@]}"
  chordfs keep-deleted 0 >/dev/null
  mount_ring m "${nodes[@]}"
  m=$(at m)
  mkdir "$m"/{db,archive}
  if [ "$1" = classes ]; then
    for name in "${nodes[@]}"; do chordfs disk tag "$(peer "$name")" "$d/$name.disk-hdd" hdd; done
    chordfs class create fast --disks ssd
    chordfs class create slow --disks hdd
    chordfs class set /db fast
    chordfs class set /archive slow
  fi >/dev/null
  if [ "$1" != only-fast ]; then
    CHORDFS_TEST=$work fio --name=archive --directory="$m/archive" --numjobs=4 --size=64M --rw=write --bs=1M --fsync=8 \
      --time_based --runtime=600 --group_reporting --output-format=json >"$work/log/load" &
    load=$!
    sleep 2
  fi
  step "$1: $(rate "$m/db/stream" --size=64M --rw=write --bs=1M --fsync=4) MiB/s written," \
    "$(rate "$m/db/stream" --size=64M --rw=randwrite --bs=32k --fsync=1) synced writes of 32 KiB a second"
  if [ -n "$load" ]; then
    kill -s INT "$load"
    wait "$load" || true
    step "  beside it $(sed -n '/^{/,$p' "$work/log/load" | field "round(j['jobs'][0]['write']['bw'] / 1024, 1)") MiB/s"
  fi
  unmount_ring m
  for name in "${nodes[@]}"; do stop_node "$name"; done
  mount_points | xargs umount
  rm -rf "$CHORDFS_KEYS" "$CHORDFS_NOTES" "${d:?}"/*
}

for _ in $(seq "${ROUNDS:-3}"); do
  for ring in only-fast classes mixed; do measure $ring; done
done
finish
