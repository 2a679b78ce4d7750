#!/usr/bin/env bash
# One node of three is damaged again and again: a file of its data directory, or for a moment its calls on these files.
# No program sees an error or a wrong byte, no other node loses anything, and the node heals or refuses to start with a
# remedy, which the test then follows.
#
#   CHORDFS_TEST_SEED, CHORDFS_TEST_ROUNDS
#   CHORDFS_TEST_KINDS    some of: flip zero truncate remove EIO ENOSPC ENOMEM EMFILE
#   CHORDFS_TEST_STATES   some of: running stopped killed
#   CHORDFS_TEST_FILES    a Python pattern for paths in the data directory, such as MANIFEST or '^(?!blocks)'
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

seed=${CHORDFS_TEST_SEED:-$(sized 1 "$RANDOM")}
rounds=${CHORDFS_TEST_ROUNDS:-$(sized 5 300)}
kinds=${CHORDFS_TEST_KINDS:-flip flip zero zero truncate truncate remove remove EIO EIO ENOSPC ENOMEM EMFILE}
states=${CHORDFS_TEST_STATES:-running running stopped killed}
data=$work/data/victim
replaced=0 failed_calls=0
run() { python3 "$here/crashes/damage.py" "$seed.$round" "$@"; }

# ---- The victim ----

cc -shared -fPIC -o calls.so "$here/crashes/damage_calls.c"
truncate -s 4096 plan
mkdir preloading
cat >preloading/chordfs-node <<END
#!/bin/sh
DAMAGE_DIRECTORY='$data/' DAMAGE_PLAN='$work/plan' LD_PRELOAD='$work/calls.so' exec '$bin/chordfs-node' "\$@"
END
chmod +x preloading/chordfs-node

start_victim() {
  bin=$work/preloading launch_node victim a
  wait_until "the node serves or ends" 60 serving_or_dead "${node_pid[victim]}" "${node_log[victim]}"
}
end_victim() {  # end_victim SIGNAL: it may have ended by itself, but not by a crash.
  local code=0
  kill -s "$1" "${node_pid[victim]}" 2>/dev/null || true
  wait_until "the node ends" 60 gone "${node_pid[victim]}"
  wait "${node_pid[victim]}" 2>/dev/null || code=$?
  [ $code -lt 128 ] || [ "$1.$code" = KILL.137 ] || fail "the node crashed with code $code"
}
# A service manager would start it again. Only if that does not help, an operator reads its last words.
revive_victim() {
  local words
  end_victim TERM
  ends=$((ends + 1))
  words=$(tail -n 3 "${node_log[victim]}")
  if [ $ends -eq 1 ]; then
    :
  elif [ $ends -gt 4 ]; then
    fail "the node keeps ending: $words"
  elif [[ $words =~ should\ read\ \'([^\']*)\' ]]; then
    step "  remedy: the file format is corrected"
    echo "${BASH_REMATCH[1]}" >"$data/format"
  elif [[ $words == *' aside'* ]]; then
    step "  remedy: an empty data directory"
    [[ $kind != E* ]] || fail "a passing error has cost the data directory: $words"
    rm -rf "$data"
    replaced=$((replaced + 1))
  else
    fail "the node refuses to start, and names no remedy: $words"
  fi
  start_victim
}
healed() {
  running "${node_pid[victim]}" || revive_victim
  whole a && verifies a && running "${node_pid[victim]}"
}

# ---- What must hold ----

# A new mount has nothing cached.
use_files() {
  round=$round.$1 run change expected "$(at m)" || fail "a program saw an error"
  remount_ring m a b
  diff -r expected "$(at m)" || fail "a program saw an error or wrong contents"
}
# A file that was deleted and fetched again has another time.
other_nodes_blocks() { { find data/{a,b}/blocks -type f -name '[0-9a-f]*' -printf '%p %T@\n' 2>/dev/null || true; } | sort; }
# The name of a block has the number of its inode behind that of its arc.
of_existing_files() { grep -Ef <(find "$(at m)" -type f -printf '%i\n' | xargs printf '/.{8}%016x\n') || true; }
show_reports() { [ -n "${finished-}" ] || { echo "seed $seed"; tail -c 2000 log/status log/verify; } >&2; }
at_end=show_reports

# Small tables make RocksDB flush and compact in every few rounds.
export CHORDFS_TABLE_BYTES=16384
arcs=8
node_options=(--sweep-every 1)
start_ring a b
start_victim
wait_until "the ring has 3 nodes" 60 ring_has a 3
wait_whole a
chordfs keep-deleted 0 --via "$(peer a)"
mount_ring m a b
mkdir -p {expected,"$(at m)"}/{0..7}
for round in first{1..8}; do run change expected "$(at m)"; done
[ -n "$(other_nodes_blocks | of_existing_files)" ] || fail "the test cannot tell which blocks belong to its files"
step "seed $seed, $rounds rounds"

for round in $(seq "$rounds"); do
  ends=0
  other_nodes_blocks >blocks.before
  read -r kind state < <(run choose "$kinds" "$states")
  case $state in stopped) end_victim TERM ;; killed) end_victim KILL 2>/dev/null ;; esac
  case $kind in
    E*) what=$(run fail_calls "$kind" plan "${CHORDFS_TEST_FILES-}") ;;
    *) what=$(run damage_file "$kind" "$data" "${CHORDFS_TEST_FILES-}") ;;
  esac
  step "round $round, $state: $kind $what"
  [ "$state" = running ] || start_victim
  use_files damaged
  if [[ $kind == E* ]]; then
    failed_calls=$((failed_calls + $(run end_failures plan)))
  elif [[ $state == running && $what != blocks/* ]]; then
    # A node reads most of these files only when it starts.
    end_victim TERM
    start_victim
    use_files restarted
  fi
  wait_until "the ring is healthy, and verify finds nothing" 120 healed
  for name in a b; do running "${node_pid[$name]}" || fail "node $name has ended"; done
  is "blocks that other nodes have lost" "$(other_nodes_blocks | comm -23 blocks.before - | of_existing_files)" ''
done

stop_node a
remount_ring m b victim
diff -r expected "$(at m)" || fail "the damaged node cannot stand in for another one"
restart_node a b
step "$failed_calls calls have failed, and the data directory was replaced $replaced times"
finish
