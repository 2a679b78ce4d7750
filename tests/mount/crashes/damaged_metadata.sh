#!/usr/bin/env bash
# One node of three has a damaged metadata database, or cannot sync it. It heals by itself, and keeps its blocks and disks.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

arcs=4
d=$work/data
host_options=(--evict-after 3600)
small_disks 512 a b c extra a.disk2
start_hosts a b c
CHORDFS_VIA=$(via a b c)
chordfs disk add "$(peer a)" "$d/extra"
chordfs disk drain "$(peer a)" "$d/a.disk2"
chordfs disk forget "$(peer a)" "$d/a.disk2"
put_random large 12M
put_random small 4000
wait_until "all replicas exist" 300 is_calm

is_healed() {
  wait_until "$1 is refilled" 300 grep -q 'this node has been refilled' "${node_log[$1]}"
  wait_until "all replicas exist" 300 is_calm
  [ ! -e "$d/$1/damaged" ] || fail "the damaged database is left"
  is "the metric" "$(metric chordfs_metadata_damage_recent "$1")" 1
  { chordfs doctor || true; } | contains "$(peer "$1"): a damaged metadata database was replaced"
  is_intact large
  is_intact small
}

step "a gap is found at the start"
stop_node a
truncate -s -20 "$d/a/records/$(cat "$d/a/records/CURRENT")"
start_host a
is_healed a
chordfs disk ls | contains "$d/extra"
if chordfs disk ls | grep -F "$d/a.disk2"; then fail "a forgotten disk is in use again"; fi
is "bytes copied" "$(metric chordfs_fetched_bytes_total a)" 0

step "a damaged table is kept while another node is down"
for name in {1..48}; do put_random "$name" 4000; done
wait_until "all replicas exist" 300 is_calm
stop_node b
start_host b
wait_until "all replicas exist" 300 is_calm
stop_node c
# The node has a few blocks of its tables in the cache, so many are damaged.
python3 - "$work" "$d"/b/records/*.sst <<'PYTHON'
import re, sys
needle = b"|".join(re.escape(open(f"{sys.argv[1]}/{name}", "rb").read()[2000:2016]) for name in range(1, 49))
found = None
for path in sys.argv[2:]:
    with open(path, "r+b") as table:
        for found in re.finditer(needle, table.read()):
            table.seek(found.start())
            table.write(b"damage")
assert found, "no table has the record"
PYTHON
is_reported() { ! verifies a && status_text | contains "$(peer b) .*damaged metadata"; }
wait_until "status reports it" 120 is_reported
is "the metric" "$(metric chordfs_metadata_damaged b)" 1
is_intact 6
[ ! -e "$d/b/damaged" ] || fail "a database that the ring needs was set aside"
start_host c
is_healed b

step "a node whose sync has failed restarts as itself"
identity=$(node_field c node)
strace -f -qq --detach-on=execve -o /dev/null -e trace=fdatasync -e inject=fdatasync:error=EIO -p "${node_pid[c]}" &
tracer=$!
background+=("$tracer")
has_failed() { put_random small 4000 || fail "a write has failed"; grep -q 'this node is stopping' "${node_log[c]}"; }
wait_until "a sync fails" 120 has_failed
wait "$tracer" || true
has_restarted() { [ "$(grep -c serving "${node_log[c]}")" = 2 ]; }
wait_until "the node serves again" 120 has_restarted
wait_until "all replicas exist" 300 is_calm
is "its identity" "$(node_field c node)" "$identity"

if full_size; then
  step "without a majority the node refuses to start, and its remedy works"
  stop_node b
  stop_node c
  rm "$d/c/records/CURRENT"
  launch_node c
  wait_until "the node gives up" 120 gone "${node_pid[c]}"
  grep -q 'is kept because it cannot be refilled.*chordfs recover' "${node_log[c]}"
  chordfs recover "$(peer b)" "$(peer c)" --yes
  start_host c a
  is_healed c
fi
finish
