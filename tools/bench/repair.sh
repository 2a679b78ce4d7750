#!/usr/bin/env bash
# This benchmark measures how repair shares a ring with programs: their throughput before and during a repair, how well
# `chordfs repair-rate` holds, and how good the estimate of the time left is. It needs root, fio, 20 GiB of disk and five
# minutes. CHORDFS_BIN names the folder of the programs.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../tests/mount/lib/lib.sh"

status() { { chordfs status --json || true; } | field "$1"; }
holds() { [ "$(status "$1")" = True ]; }
is_idle() { holds "j['arcs_all'] == j['arcs'] and j['arcs_surplus'] == 0 and j['bytes_left'] == 0"; }
throughput() {  # throughput fio-OPTION...: prints MiB/s.
  fio --name=load --size=1G --direct=1 --time_based --runtime=8 --output-format=json "$@" |
    field "(j['jobs'][0]['read']['bw'] + j['jobs'][0]['write']['bw']) >> 10"
}
load() {
  step "$1: programs read $(throughput --filename="$(at m)/1" --rw=randread --bs=256k) MiB/s," \
    "and write $(throughput --filename="$(at m)/new" --size=64M --rw=write --bs=1M --fsync=4) MiB/s"
}

arcs=
node_options+=(--evict-after 30)
start_ring a b c d e
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
chordfs keep-deleted 0 >/dev/null
mount_ring m a
for file in 1 2 3 4; do dd if=/dev/zero of="$(at m)/$file" bs=1M count=1024 conv=fsync status=none; done
wait_until "the ring is idle" 600 is_idle
load "before"

kill_node e
wait_until "the node counts as down" 60 holds "any(node['state'] == 'down' for node in j['nodes'])"
load "with a node down"
wait_until "repair begins" 60 holds "j['repair_bytes'] > 2**30"
load "during repair"
step "repair has $(status "j['bytes_left'] >> 20") MiB to go"
rm "$(at m)/new"
wait_until "repair ends" 600 is_idle
load "after"
rm "$(at m)/new"

chordfs repair-rate 30M >/dev/null
start_node f a
wait_until "rebalancing begins" 60 holds "j['bytes_left'] > 2**30"
began=$SECONDS first=$(block_mib_of f) estimates=()
until holds "j['bytes_left'] == 0"; do
  estimates+=("$(status "$((SECONDS - began)) + round(j['seconds_left'] or 0)")")
  sleep 5
done
step "a cap of 30 MiB/s moved $((($(block_mib_of f) - first) / (SECONDS - began))) MiB/s for $((SECONDS - began)) s"
step "every five seconds, status expected the end after: ${estimates[*]}"
finish
