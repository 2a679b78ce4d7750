# The tests of erasure coding, disks and maintenance source this after lib.sh.
# shellcheck shell=bash disable=SC2154

is_calm() { holds "j['arcs_all'] == j['arcs'] and j['arcs_surplus'] == j['bytes_left'] == j['unconverted_bytes'] == 0"; }
coding_of() { chordfs locate "$1" --json | field "j['blocks'][0]['coding'], len(j['blocks'][0]['holders'])"; }

# start_host NAME [PEER] starts a node on a host of its own, with $host_options. $work/data/NAME.disk* are its block disks.
host_options=()
start_host() {
  local disk node_options=(--host "host-$1" "${host_options[@]}")
  for disk in "$work/data/$1".disk*; do
    [ ! -d "$disk" ] || node_options+=(--data "$disk")
  done
  start_node "$@"
}

start_hosts() {
  local name
  start_host "$1"
  for name in "${@:2}"; do start_host "$name" "$1"; done
  CHORDFS_VIA=$(peer "$1")
  export CHORDFS_VIA
  wait_until "all nodes have joined" 300 ring_has "$1" $#
  wait_until "the buckets are spread" 300 is_calm
}

block_files() { find "$work"/data/*/blocks -ignore_readdir_race -type f -not -name '.put-*' "$@"; }
# takes MIB LEAST MOST [FIND-TEST...] succeeds if the block files take between so many percent of MIB.
takes() {
  block_files "${@:4}" -printf '%s\n' | awk -v mib="$1" -v least="$2" -v most="$3" \
    '{ sum += $1 } END { percent = 100 * sum / mib / 2^20; exit percent < least || percent > most }'
}

# metric NAME NODE... prints the sum over these nodes.
metric() {
  local node
  for node in "${@:2}"; do
    python3 -c 'import sys, urllib.request as u; print(u.build_opener(u.ProxyHandler({})).open(sys.argv[1]).read().decode())' \
      "$(grep -o 'http://[^ ]*/' "${node_log[$node]}" | tail -n 1)metrics"
  done | awk -v name="$1" '$1 == name { sum += $2 } END { printf "%d\n", sum }'
}

# node_field NAME FIELD prints that field of `chordfs status`, and ring_field of `chordfs ring`.
node_field() { status "[node['$2'] for node in j['nodes'] if node['endpoint'] == '$(peer "$1")'][0]"; }
ring_field() { chordfs ring --json | field "[node['$2'] for node in j['nodes'] + j['down'] if node['endpoint'] == '$(peer "$1")'][0]"; }
node_is() { [ "$(node_field "$1" "$2")" = "$3" ]; }
ring_says() { [ "$(ring_field "$1" "$2")" = "$3" ]; }
has_failed_disks() { holds "sum(node['failed_disks'] for node in j['nodes']) == $1"; }
put_random() { head -c "$2" /dev/urandom >"$work/$1" && chordfs put "$work/$1" "/$1" >/dev/null; }  # put_random NAME SIZE
is_intact() { chordfs cat "/$1" | cmp -s - "$work/$1"; }
