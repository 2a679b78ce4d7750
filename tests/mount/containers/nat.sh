#!/usr/bin/env bash
# Nodes that can be reached only through mapped ports form a ring, and serve a mount outside.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/hosts_lib.sh
. "$here/lib/hosts_lib.sh"

# The test's own network is the gateway. Every node listens on port 6000 of a host that no other host reaches.
gateway=10.9.0.1
ip address add "$gateway/32" dev lo
start_behind_gateway() {
  new_log "node-$1"
  node_log[$1]=$log
  CHORDFS_TEST=$work nsenter --target "${host_pid[$1]}" --net --uts "$bin/chordfs-node" 6000 "${@:2}" --data "$work/data/$1" \
    --advertise "$gateway:700$1" >"$log" 2>&1 </dev/null &
  node_pid[$1]=$!
  node_serves "$1"
}
for host in 1 2 3 4; do make_host $host; done
for host in 1 2 3; do
  socat "TCP-LISTEN:700$host,bind=$gateway,fork,reuseaddr,nodelay" "TCP:10.9.$host.2:6000,nodelay" 2>/dev/null &
  background+=("$!")
done
start_behind_gateway 1 --arcs 16
start_behind_gateway 2 "$gateway:7001"
start_behind_gateway 3 "$gateway:7001"
wait_until "the ring has three nodes" 60 ring_has "$gateway:7001" 3
wait_whole "$gateway:7001"
is "the addresses of the nodes" "$(chordfs ring --via "$gateway:7002" --json | field 'tuple(node["endpoint"] for node in j["nodes"])')" \
  "('$gateway:7001', '$gateway:7002', '$gateway:7003')"
must_fail "a connection to a node's own address" on_host 4 socat -u /dev/null TCP:10.9.1.2:6000,connect-timeout=1
step "three nodes behind mapped ports"

new_log mount-outside
mkdir "$(at outside)"
large_file chordfs "$work/large"
on_host 4 "$bin/chordfs-mount" "$(at outside)" --via "$gateway:7001" --log-file "$log"
on_host 4 dd if="$work/large" of="$(at outside)/first" bs=1M conv=fsync status=none
kill_node 1
on_host 4 cp "$(at outside)/first" "$(at outside)/second"
start_behind_gateway 1
wait_whole "$gateway:7001"
on_host 4 umount "$(at outside)"
wait_until "the mount ends" 60 mounts_have_ended
chordfs cat /second --via "$gateway:7003" | cmp - "$work/large"
verifies "$gateway:7001"
step "a mount outside works, also while a node is down"
finish
