#!/usr/bin/env bash
# This benchmark fills three nodes with many volumes that have quotas and snapshot schedules, and grows them into a large
# ring on one machine. Then it restarts every node and runs `chordfs verify`. Programs write on all mounts throughout. It prints
# what that costs, and fails if a call does. It needs root, 12 GiB of memory and half an hour. CHORDFS_BIN names the folder
# of the programs.
#
#   tools/bench/large_ring.sh [NODES [MOUNTS [VOLUMES [FILES]]]]
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../tests/mount/lib/lib.sh"

nodes=${1:-30} mounts=${2:-50} volumes=${3:-1000} files=${4:-1000000}

cpu_ms() { for pid in "$@"; do cat "/proc/$pid/task/"*/schedstat; done | awk '{ sum += $1 } END { printf "%d", sum / 1e6 }'; }
most_mib() { for pid in "$@"; do awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status"; done | sort -n | tail -n 1; }
report_idle() {
  local name servers=() node_ms mount_ms
  for name in "${!mount_pid[@]}"; do servers+=("$(server_of "$name")"); done
  sleep 30
  node_ms=$(cpu_ms "${node_pid[@]}") mount_ms=$(cpu_ms "${servers[@]}")
  sleep 10
  step "$1: in a second a node takes $((($(cpu_ms "${node_pid[@]}") - node_ms) / 10 / nodes)) ms of CPU time," \
    "and a mount $((($(cpu_ms "${servers[@]}") - mount_ms) * 100 / mounts)) µs;" \
    "the largest have had $(most_mib "${node_pid[@]}") and $(most_mib "${servers[@]}") MiB"
}
fill() {  # fill MOUNT-NUMBER writes that mount's share of the volumes.
  python3 - "$(at "m$1")" "$1" "$mounts" "$volumes" $((files / volumes)) <<'PYTHON'
import os, sys
top, (first, step, volumes, files) = sys.argv[1], map(int, sys.argv[2:])
for volume in range(first, volumes + 1, step):
    for number in range(files):
        file = os.open(f"{top}/v{volume}/{number}", os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        os.write(file, b"%d %d\n" % (volume, number) * (1 if number else 10000))
        os.close(file)
PYTHON
  sync "$(at "m$1")"
}
append_everywhere() {  # Each mount appends to a log of its own, in turn.
  local round mount
  for ((round = 1; ; ++round)); do
    for mount in $(seq "$mounts"); do
      echo $round >>"$(at "m$mount")/v$((mount % volumes + 1))/log-$mount"
      sleep 0.5
    done
    [ ! -e "$work/stop" ] || break
  done
  seq $round >"$work/appended"
}

arcs=
node_options+=(--memory 512M)
mount_options+=(--cache-size 32M)
mapfile -t names < <(seq -f n%g "$nodes")
start_ring n1 n2 n3
export CHORDFS_VIA
CHORDFS_VIA=$(via n1 n2)
wait_whole n1 600
for mount in $(seq "$mounts"); do mount_ring "m$mount" n1 n2 n3; done
seq -f /v%g "$volumes" | xargs "$bin/chordfs" mkdir
seq -f /v%g "$volumes" | xargs -P 40 -I{} "$bin/chordfs" quota set {} --size 1G --files 1M >/dev/null
step "$volumes volumes have quotas"

for first in $(seq 1 5 "$mounts"); do
  writers=()
  for mount in $(seq "$first" $((first + 4 > mounts ? mounts : first + 4))); do
    fill "$mount" &
    writers+=($!) background+=($!)
  done
  for writer in "${writers[@]}"; do wait "$writer" || fail "a writer has failed"; done
done
is "files in the ring" "$(chordfs du / --json | field "j['files']")" $((files / volumes * volumes + volumes))
step "$files files are written"
seq -f /v%g "$volumes" | xargs -P 16 -I{} "$bin/chordfs" snapshot {} --every 5m --keep 24 >/dev/null
step "all volumes have schedules"

start_probe first m1 60
append_everywhere &
appender=$!
background+=("$appender")
chordfs rebalance pause >/dev/null
for name in "${names[@]:3}"; do launch_node "$name" n1; done
for name in "${names[@]:3}"; do node_serves "$name"; done
step "$nodes nodes serve"
chordfs rebalance resume >/dev/null
has_settled() { sleep 10 && whole n1; }
wait_until "the ring is rebalanced" 1800 has_settled
step "they lead $(chordfs ring --json | field "sorted(node['arcs'] for node in j['nodes'])") arcs"

for name in "${names[@]}"; do
  stop_node "$name"
  restart_node "$name"
  wait_whole "$name" 600
done
step "all nodes were restarted"
CHORDFS_TEST=$work "$bin/chordfs" verify || fail "verify has found something"
step "verify has passed"
stop_probe first
: >"$work/stop"
wait "$appender" || fail "an append has failed"
for mount in $(seq "$mounts"); do same "$work/appended" "$(at m1)/v$((mount % volumes + 1))/log-$mount" "the log of mount $mount"; done
step "the ring has $(chordfs snapshot ls | grep -c /.snapshots/) snapshots"
report_idle idle
no_verify "it ran above"
finish
