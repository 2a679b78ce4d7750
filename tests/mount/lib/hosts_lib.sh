# A test sources this file after lib.sh to have further hosts: each has a network, a name and mounts of its own.
# Host N is 10.9.N.2, and reaches the test's own network at 10.9.N.1. Nothing is routed between hosts.
# shellcheck shell=bash disable=SC2154

isolated || skip "further hosts need namespaces"
declare -A host_pid=()
host_namespaces=(--net --uts --mount)

on_host() { CHORDFS_TEST=$work nsenter --target "${host_pid[$1]}" "${host_namespaces[@]}" --wd="$work" "${@:2}"; }
has_own_network() { [ "$(readlink "/proc/$1/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }
make_host() {
  unshare "${host_namespaces[@]}" --propagation private sleep infinity &
  host_pid[$1]=$!
  background+=("$!")
  wait_until "host $1 has its network" 60 has_own_network "$!"
  # docker_lib.sh gives the hosts user namespaces.
  [ -z "${host_root-}" ] || for map in uid_map gid_map; do echo "0 $host_root 65536" >"/proc/$!/$map"; done
  ip link add "host$1" type veth peer name eth0 netns "${host_pid[$1]}"
  ip address add "10.9.$1.1/24" dev "host$1"
  ip link set "host$1" up
  on_host "$1" sh -ec "hostname host$1; ip link set lo up; ip address add 10.9.$1.2/24 dev eth0; ip link set eth0 up
    ip route add default via 10.9.$1.1"
}
end_hosts() { kill "${host_pid[@]}"; }

# Each host's Podman keeps its state in the test's directory.
podman_on() {
  local state=$work/podman$1
  mkdir -p "$state"
  printf '[engine]\nevents_logger = "none"\nlock_type = "file"\n[engine.volume_plugins]\nchordfs = "%s"\n' "$state/plugin.sock" >"$state/containers.conf"
  CONTAINERS_CONF=$state/containers.conf on_host "$1" podman --root "$state/root" --runroot "$state/run" --tmpdir "$state/tmp" \
    --storage-driver vfs --runtime runc --cgroup-manager cgroupfs "${@:2}"
}

declare -A plugin_pid=()
# Its soft limit on open files is below the depth of a test's tree.
start_plugin() {  # start_plugin HOST ARGUMENT...
  new_log "mount-plugin$1"
  CHORDFS_TEST=$work CHORDFS_NOTES=$work/notes$1 nsenter --target "${host_pid[$1]}" "${host_namespaces[@]}" \
    prlimit --nofile=128: "$bin/chordfs" volume-plugin "${@:2}" >"$log" 2>&1 </dev/null &
  plugin_pid[$1]=$!
  wait_until "the plugin of host $1 serves" 60 serving_or_dead "$!" "$log"
  running "${plugin_pid[$1]}" || fail "the plugin of host $1 ended instead of serving"
}
kill_plugin() {
  local children child
  children=$(pgrep -P "${plugin_pid[$1]}") || true
  kill -s KILL "${plugin_pid[$1]}"
  wait "${plugin_pid[$1]}" 2>/dev/null || true
  for child in $children; do wait_until "the plugin's processes end with it" 60 gone "$child"; done
}
