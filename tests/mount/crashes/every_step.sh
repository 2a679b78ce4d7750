#!/usr/bin/env bash
# A mount is killed after each step of `tar -x`, of `git commit` and of an SQLite transaction. The ring then has the files
# exactly as they were on a disk after that step or an earlier one, and not one before the last fsync.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

strace -o /dev/null true 2>/dev/null || skip "strace is missing, or may not trace here"
part() { python3 "$here/crashes/every_step.py" "$1" "$2" "$work/$2" "${@:3}"; }

start_ring a b c
wait_whole a
declare -A steps=()
# The short size tries every fourth step, counted back from the last.
chosen_steps() { seq "${steps[$1]}" "$(sized -4 -1)" 1 | tac; }
for program in tar git sqlite; do
  steps[$program]=$(part record $program)
  [ "${steps[$program]}" -ge 10 ] || fail "$program has only ${steps[$program]} steps"
  for last in $(chosen_steps $program); do
    mount_ring m a b c
    part run $program "$(at m)/$program-$last" "$last" "$(server_of m)" || fail "$program, up to step $last"
    kill_mount m
  done
done

mount_ring m a b c
for program in tar git sqlite; do
  tops=()
  for last in $(chosen_steps $program); do tops+=("$(at m)/$program-$last"); done
  said=$(part check $program "${tops[@]}") || fail "the ring has no beginning of what $program did"
  step "$said"
done
finish
