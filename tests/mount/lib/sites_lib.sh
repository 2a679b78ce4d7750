# Sourced after lib.sh by the tests of mirrors. Two rings with keys of their own lie at the ends of a delayed link.
# shellcheck shell=bash disable=SC2154,SC2034
#
#   start_sites ROUND-TRIP-MS NODES   the rings, mounted at $a and $b
#   site_a COMMAND... · site_b COMMAND...   runs it at that site; site B is also the default
#   link_bytes                        what has crossed the link, in both directions
#   narrow_link RATE                  limits what site A sends, for example to 1mbit; it fails if the kernel cannot

isolated || skip "network namespaces need root"
[ -c /dev/net/tun ] || skip "the delayed link needs /dev/net/tun"
a=$(at a) b=$(at b) site_nodes=1 via_a=''
near_bin=$bin far_bin=$work/far

site_a() { bin=$far_bin CHORDFS_KEYS=$work/keys-a CHORDFS_VIA=$via_a "$@"; }
site_b() { "$@"; }
link_bytes() { sed 's/:/ /' /proc/net/dev | awk '$1 == "to-mounts" { printf "%.0f\n", $2 + $10 }'; }

start_site() {  # start_site MOUNT NODE-PREFIX ADDRESS
  local name names
  mapfile -t names < <(seq -f "$2%g" "$site_nodes")
  for name in "${names[@]}"; do node_host["$name"]=$3; done
  start_ring "${names[@]}"
  mount_ring "$1" "${names[0]}"
}
start_site_a() {  # start_site_a NODE-PREFIX
  site_a start_site a "$1" 10.9.0.2
  via_a=$(peer "${1}1")
}
start_sites() {
  local program
  site_nodes=$2
  mkdir -p /run/netns "$far_bin"
  mount -t tmpfs none /run/netns
  PYTHONPATH=$root/tools/bench python3 -c 'import link, pathlib, signal, sys
link.connect("10.9.0.1", float(sys.argv[1]) / 1000)
pathlib.Path(sys.argv[2]).touch()
signal.pause()' "$1" "$work/linked" &
  background+=($!)
  disown $!
  wait_until "the link is up" 60 test -e "$work/linked"
  for program in chordfs chordfs-node chordfs-mount; do
    # shellcheck disable=SC2016
    printf '#!/bin/bash\nexec nsenter --net=/run/netns/mounts %q "$@"\n' "$near_bin/$program" >"$far_bin/$program"
    chmod +x "$far_bin/$program"
  done
  start_site_a a
  start_site b b 10.9.0.1
  CHORDFS_VIA=$(peer b1)
  export CHORDFS_VIA
}

token_for() { site_a chordfs invite mirror "$1" --json | field "j['token']"; }
add_mirror() { chordfs mirror add "$1" --from "$via_a" "$(token_for "$1")" "${@:2}" >/dev/null; }
mirror_field() { { chordfs mirror status "$1" --json || true; } | field "j['mirrors'][0]['$2']"; }
mirror_is() { [ "$(mirror_field "$1" "$2")" = "$3" ]; }  # mirror_is DIR FIELD VALUE
sync_cost() {  # Runs a round, and prints the bytes that have crossed the link.
  local before
  before=$(link_bytes)
  chordfs mirror sync "$1" >"$work/log/sync"
  echo $(($(link_bytes) - before))
}
last_requests() { sed -n 's/.*, in \([0-9]*\) requests$/\1/p' "$work/log/sync"; }  # Those of the last sync_cost.
is_below() { [ "$2" -lt "$3" ] || fail "$1: $2, not below $3"; step "$1: $2"; }
narrow_link() {
  ip link set to-mounts mtu 1500
  ip -n mounts link set to-servers mtu 1500
  tc -n mounts qdisc add dev to-servers root tbf rate "$1" burst 4k latency 200ms
}
link_has_passed() { [ "$(link_bytes)" -gt "$1" ]; }

start_service() {  # It sets $service.
  local log
  new_log mirror
  CHORDFS_TEST=$work "$bin/chordfs" mirror run >"$log" 2>&1 &
  service=$!
  background+=("$service")
}
stop_service() {
  kill "$service"
  wait "$service" || fail "the service ended with code $?"
}
kill_service() {
  kill -s KILL "$service"
  wait "$service" 2>/dev/null || true
}
