#!/usr/bin/env bash
# The programs take what administrators type and paste, and the commands that their messages advise work when pasted.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/fstab_lib.sh
. "$here/lib/fstab_lib.sh"
install_helpers
export PATH=$bin:$PATH

# Prints the first command of the last refusal that stands between backquotes and contains the pattern.
# shellcheck disable=SC2016
advice() { grep -oP '`\K[^`]*(?=`( |\.|$))' "$work/log/must_fail.out" | grep -m 1 -- "$1"; }
run_node() {  # run_node NAME COMMAND
  new_log "node-$1"
  node_log[$1]=$log
  CHORDFS_TEST=$work bash -c "exec $2" >"$log" 2>&1 </dev/null &
  node_pid[$1]=$!
  node_serves "$1"
}

# The test has a network of its own, so the usual port is free.
node_port=([a]=6000 [b]=6001 [c]=6002)
printf '\xef\xbb\xbfport = 6000\r\ndata = '"'%s'"'\r\nzone = “München #4”\r\narcs = 016\r\nweb_name = ["a.example.org", "b"]\r\nevict-after = "0.1 min"\r\n' \
  "$work/data/a b" >"$work/a.toml"
printf 'port = 6001\ndata = "%s"\nweb = false\nevict_after = 6\npeer = [\n  "localhost:9",\n  "localhost", # the first\n  6001,\n]\n' "$work/data/b" >"$work/b.toml"
run_node a "chordfs-node --config $work/a.toml"
run_node b "chordfs-node --config $work/b.toml"
node_options=(--evict-after 6s)
start_node c a
wait_whole a
is "the zone" "$(chordfs status --json --via localhost | field 'ascii(j["nodes"][0]["zone"]), j["arcs"]')" "(\"'M\\\\xfcnchen #4'\", 16)"
if grep -q 'status page' "${node_log[b]}"; then fail "web = false shows a page"; fi
http_status() {
  printf 'GET /metrics HTTP/1.1\r\nHost: %s:16000\r\n\r\n' "$1" | socat -t 60 - TCP:127.0.0.1:16000,shut-none | sed -n '1s/^[^ ]* \([0-9]*\).*/\1/p'
}
for name in a.example.org b "$(hostname --fqdn 2>/dev/null || hostname)"; do is "/metrics as $name" "$(http_status "$name")" 200; done
is "/metrics under a foreign name" "$(http_status c.example.org)" 421
printf 'port = 6009\n\nsweep-every = "6M"\n' >"$work/wrong.toml"
fails_saying 'wrong.toml:3: .*minutes or months' chordfs-node --config "$work/wrong.toml"
printf 'port = 6009\npeer = "a:b"\n' >"$work/wrong.toml"
fails_saying 'wrong.toml:2: .*not a number' chordfs-node --config "$work/wrong.toml"
step "node.toml as editors save it; refusals name file and line"

chordfs mkdir /d
for size in 0500G=536870912000 1.5T=1649267441664; do
  is "--size ${size%=*}" "$(chordfs quota set /d --size "${size%=*}" --json | field 'j["quotas"][0]["bytes_max"]')" "${size#*=}"
done
is "keep-deleted" "$(chordfs keep-deleted '7 days' --json | field 'j["seconds"]')" 604800
is "--every daily --keep 010" "$(chordfs snapshot /d --every daily --keep 010 --json | field 'list(j["schedules"][0].values())')" "['/d', 86400, 10, False]"
token=$(chordfs invite mount --for 1w --json | field 'j["token"]')
printf '%s \r\n' "$token" | CHORDFS_KEYS=$work/other-keys chordfs join localhost - >/dev/null
point="$work/mnt/it's here"
mkdir "$point"
new_log mount-typed
CHORDFS_TEST=$work mount -t chordfs localhost "$point" -o "acl,user_xattr,hard,intr,wait=10min,cache-size=0.5G,log-file=$log"
[ -d "$point/d" ] || fail "mount -t chordfs shows no ring"
step "sizes, times, tokens and mount options"

fails_saying 'mounted here already' chordfs-mount "$point" --via 6000
bash -c "$(grep -o 'fusermount3 -u .*' "$work/log/must_fail.out")"
[ ! -d "$point/d" ] || fail "the advised command has not unmounted"
fails_saying 'has no directory /new' chordfs-mount "$point" --via 6000 --subdir $'/new/$(a b)\n'
bash -c "$(advice mkdir)"
chordfs ls $'/new/$(a b)\n'
chordfs invite mount >/dev/null 2>&1
bash -c "$(chordfs keys | grep -o 'chordfs revoke --token .*')"
is "open tokens" "$(chordfs keys --json | field 'len(j["invites"])')" 0

wait_until "the first node notes its peers" 60 grep -rq 6001 "$CHORDFS_NOTES/"
stop_node a
rm -r "$work/data/a b"
fails_saying 'is still running' chordfs-node --config "$work/a.toml"
run_node a "$(advice --peer)"
wait_whole a
stop_node a
rm -r "$work/data/a b"
fails_saying 'new, empty ring' chordfs-node --config "$work/a.toml"
new_ring=$(advice --new-ring)
wait_until "all mounts end" 60 mounts_have_ended
stop_node b
stop_node c
run_node a "$new_ring"
step "advised commands work when pasted"
finish
