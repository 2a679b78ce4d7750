#!/usr/bin/env bash
# A mount reads blocks from the node on its own machine, and from other machines once that node is gone.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/hosts_lib.sh
. "$here/lib/hosts_lib.sh"

mib=48
arcs=2  # So that the first file has blocks in every arc.
make_host 1
node_host[near]=10.9.1.1
start_node near
far=()
for port in 6001 6002; do
  on_host 1 "$bin/chordfs-node" "$port" "$(peer near)" --data "$work/data/$port" --listen 10.9.1.2 >"$work/log/far-$port" 2>&1 &
  far+=("$!")
  wait_until "node $port serves" 60 grep -qs serving "$work/log/far-$port"
done
wait_until "the ring has three nodes" 120 ring_has near 3
wait_whole near

received() { awk '$1 == "host1:" { print $2 }' /proc/self/net/dev; }
# Prints how many MiB came from the other host while the file was read.
remote_mib_of_a_read() {
  local before
  before=$(received)
  cmp file "$(at m)/file" >&2
  echo $((($(received) - before) >> 20))
}

head -c "${mib}M" /dev/urandom >file
mount_ring m near
cp file "$(at m)/file"
cp file "$(at m)/first"
unmount_ring m
wait_whole near

step "the node on this machine serves the blocks"
mount_ring m near
# The first read of each arc goes through its leader, whose reply brings the placement table.
cmp file "$(at m)/first"
remote=$(remote_mib_of_a_read)
[ "$remote" -le $((mib / 4)) ] || fail "$remote of $mib MiB came over the network"
unmount_ring m

step "without it the other machine does"
mount_ring m near
stop_node near
remote=$(remote_mib_of_a_read)
[ "$remote" -ge "$mib" ] || fail "only $remote of $mib MiB came over the network"
unmount_ring m

for pid in "${far[@]}"; do pkill -P "$pid"; done
wait "${far[@]}"
end_hosts
finish
