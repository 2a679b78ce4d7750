#!/usr/bin/env bash
# All nodes live, and the machine has far more to do than it can: programs write, read and rename on, slowly. No call may
# fail, however long it takes, no session is lost, and what was written is there. CHORDFS_TEST_LOAD: so many busy loops,
# each of which the machine prefers to nodes and mounts by CHORDFS_TEST_NICE.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

load=${CHORDFS_TEST_LOAD:-$(sized 3 40)}
rounds=${CHORDFS_TEST_ROUNDS:-$(sized 4 12)}

start_ring a b c
mount_ring m a
mount_ring n b
wait_whole a

# They end by themselves: a machine is not to be kept busy by a test that was killed.
loops=()
for ((i = 0; i < load; ++i)); do
  CHORDFS_TEST=$work timeout 90 sh -c 'while :; do :; done' &
  loops+=($!)
done
renice -n "${CHORDFS_TEST_NICE:-5}" -p "${node_pid[@]}" "$(server_of m)" "$(server_of n)" >"$work/log/renice"
step "three nodes, two mounts, $load busy loops"

# Names go from one directory to another, so that two arcs have to agree; files have one block, several, or none.
worker() {  # worker NUMBER MOUNT
  local i top size
  top=$(at "$2")/$1
  mkdir "$top" "$top/new" "$top/done"
  for ((i = 0; i < rounds; ++i)); do
    size=$((i % 4 * 700000 + 100))
    head -c $size "$work/random" >"$top/new/$i"
    [ $((i % 3)) -ne 0 ] || sync "$top/new/$i"
    mv "$top/new/$i" "$top/done/$i"
    cmp -n $size "$work/random" "$top/done/$i"
    [ "$(stat -c %s "$top/done/$i")" -eq $size ]
    [ $((i % 4)) -ne 1 ] || rm "$top/done/$i"
  done
}
head -c 3000000 /dev/urandom >"$work/random"
declare -A workers=()
for number in 1 2 3 4; do
  mount=m
  [ $((number % 2)) -eq 0 ] || mount=n
  (set -e; worker "$number" "$mount") >"$work/log/worker-$number" 2>&1 &
  workers[$number]=$!
  background+=($!)
done
for number in "${!workers[@]}"; do
  wait "${workers[$number]}" || fail "worker $number: $(tail -3 "$work/log/worker-$number")"
done
# SIGTERM, which timeout(1) passes on.
kill "${loops[@]}" 2>/dev/null || true
wait "${loops[@]}" || true
step "4 programs, $rounds rounds each: no call failed"

for number in 1 2 3 4; do
  for ((i = 0; i < rounds; ++i)); do
    [ $((i % 4)) -ne 1 ] || continue
    # By the other mount.
    mount=n
    [ $((number % 2)) -eq 0 ] || mount=m
    cmp -n $((i % 4 * 700000 + 100)) "$work/random" "$(at $mount)/$number/done/$i"
  done
done
if grep -h 'session has expired' "$work"/log/mount-*.log; then fail "a mount that was only slow lost its session"; fi
step "what was written is there, and no session was lost"
finish
