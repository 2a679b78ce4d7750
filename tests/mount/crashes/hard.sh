#!/usr/bin/env bash
# -o hard: while most nodes are gone, programs wait, and nothing fails; who is killed ends; once the nodes are back, all goes on.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
wait_whole a
mount_options=(-o hard)
mount_ring m a b c
m=$(at m)
mkdir "$m/work"
head -c 3000000 /dev/urandom >"$work/contents"
cp "$work/contents" "$m/work/old"
touch "$m/work/goes"
remount_ring m a b c

kill_node b
kill_node c
declare -A waiting=()
waits() {  # waits NAME COMMAND...
  local name=$1
  shift
  "$@" >"$work/log/$name" 2>&1 &
  waiting[$name]=$!
  background+=($!)
}
waits reader cmp "$work/contents" "$m/work/old"
waits writer dd if="$work/contents" of="$m/work/new" bs=100K conv=fsync status=none
waits maker mkdir "$m/work/made"
waits remover rm "$m/work/goes"
waits victim mkdir "$m/work/never"
waits interrupted python3 -c 'import os, signal, sys
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.5, 0.5)
os.stat(sys.argv[1])
signal.setitimer(signal.ITIMER_REAL, 0)' "$m/work/old"
sleep 8  # With -o soft each would have failed by now.
for name in "${!waiting[@]}"; do running "${waiting[$name]}" || fail "$name did not wait: $(cat "$work/log/$name")"; done
kill -s KILL "${waiting[victim]}"
wait_until "a killed program ends" 30 gone "${waiting[victim]}"
running "${waiting[maker]}" || fail "another program ended with it"
step "programs wait for a majority, and can be killed"

restart_node b
restart_node c
for name in reader writer maker remover interrupted; do
  wait_until "$name goes on" 120 gone "${waiting[$name]}"
  wait "${waiting[$name]}" || fail "$name: $(cat "$work/log/$name")"
done
cmp "$work/contents" "$m/work/new" || fail "what was written meanwhile"
[ -d "$m/work/made" ] && [ ! -e "$m/work/goes" ] || fail "what was done meanwhile did not happen"
step "the nodes are back: every call went well"

kill_all_nodes
sleep 1  # For a moment the mount still answers what was leased to it.
waits last stat "$m/work/absent"
sleep 1
kill -s KILL "${waiting[last]}"
wait_until "a killed program ends" 30 gone "${waiting[last]}"
unmount_ring m
step "without a ring it can be unmounted"
finish
