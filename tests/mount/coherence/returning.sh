#!/usr/bin/env bash
# A mount that was silent loses only the lock that another host has taken, and that loss is reported everywhere.
# Calls give up at their timeout, and a killed program ends before that. A running program needs no ring.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
may_lose away /job/taken /job/empty

web=$(free_port)
node_options=(--web "$web")
start_node a
timeouts() { chordfs timeouts --via "$(peer a)" "$@"; }
is "the timeouts" "$(timeouts --session 2h --json | field 'j["lock_seconds"], j["session_seconds"]')" "(12, 7200)"
fails_saying "at least 12" timeouts --lock 3s
mount_ring away a
mount_ring other a
mkdir "$(at away)/job"
if linux_is_at_least 6.6; then
  is "the birth time of a new directory" "$(stat -c %W "$(at other)/job")" "$(stat -c %Y "$(at other)/job")"
fi

python3 -B "$here/coherence/returning.py" "$(at away)" "$(at other)" "$(server_of away)" ||
  fail "the mount that was silent"
logged() { grep -q "$1" "$work"/log/mount-"$2"*.log; }
wait_until "the loss is logged with its path" 30 logged "/job/taken has lost changes" away
counted() {
  python3 -c 'import sys, urllib.request as web; print(web.build_opener(web.ProxyHandler({})).open(sys.argv[1]).read().decode())' \
    "http://127.0.0.1:$web/metrics" | contains '^chordfs_mount_losses_total{.*away.*} 2$'
}
wait_until "the loss is counted" 30 counted
step "only the locks that were taken are lost"

mount_options=(-o timeout=3)
mount_ring brief a
kill -s STOP "${node_pid[a]}"
mkdir "$(at other)/never" &
victim=$!
background+=("$victim")
must_fail "a call after its timeout" stat "$(at brief)/absent"
wait_until "the log says why calls wait" 60 logged "calls wait for the ring for up to 60 s" other
running "$victim" || fail "a call with the default timeout did not wait"
kill -s TERM "$victim"
wait_until "a killed program ends" 30 gone "$victim"
kill -s CONT "${node_pid[a]}"
wait_until "the mount works again" 60 mkdir -p "$(at brief)/later"
step "calls wait until their timeout"

mount_options=(-o soft)
mount_ring soft a
cp "$BASH" "$(at other)/service"
# shellcheck disable=SC2016
"$(at soft)/service" -c 'until [ -e "$0/end" ]; do : >"$0/alive"; sleep 0.1; done' "$work" &
service=$!
background+=("$service")
is_alive() { rm "$work/alive" 2>/dev/null; }
for _ in {1..10}; do wait_until "the program runs" 60 is_alive; done
kill_node a
must_fail "a call without a ring" stat "$(at soft)/absent"
for _ in {1..10}; do wait_until "the program runs without a ring" 60 is_alive; done
restart_node a
touch "$work/end"
wait "$service" || fail "the program ended with code $?"
step "a running program keeps its pages"
finish
