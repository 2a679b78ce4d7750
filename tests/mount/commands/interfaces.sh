#!/usr/bin/env bash
# The subcommands, flags, mount options, JSON fields and metrics of every release still exist. The programs of each version
# run the same commands on a ring of their own, and interfaces.py lists what they offer.
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../released/folder.sh"
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=4
list_interfaces() {  # list_interfaces NAME, of the programs in $bin
  local nodes=("$1-a" "$1-b" "$1-c") web_ports=() node
  export CHORDFS_KEYS=$work/keys-$1
  for node in "${nodes[@]}"; do
    node_options=()
    # Version 0.1 has no metrics.
    if "$bin/chordfs-node" --help | contains -- --web; then
      node_port[$node-web]=$(free_port)
      web_ports+=("${node_port[$node-web]}")
      node_options=(--web "${web_ports[-1]}")
    fi
    if [ "$node" = "${nodes[0]}" ]; then start_node "$node"; else start_node "$node" "${nodes[0]}"; fi
  done
  wait_until "the ring has 3 nodes" 60 ring_has "${nodes[0]}" 3
  wait_whole "${nodes[0]}"
  mount_ring "$1" "${nodes[0]}"
  python3 "$here/commands/interfaces.py" "$bin" "$(peer "${nodes[0]}")" "$(at "$1")" "${web_ports[@]}" |
    sort -u >"$work/log/interfaces-$1"
  unmount_ring "$1"
  for node in "${nodes[@]}"; do stop_node "$node"; done
}

list_interfaces new
for release in "${releases[@]}"; do
  need_release "$release"
  released=$released_folder/$release
  bin=$released
  list_interfaces "$release"
  is "what $release has and this version lacks" "$(comm -23 "$work/log/interfaces-$release" "$work/log/interfaces-new")" ''
  step "$release: $(cut -d ' ' -f 1 "$work/log/interfaces-$release" | uniq -c | xargs)"
done
finish
