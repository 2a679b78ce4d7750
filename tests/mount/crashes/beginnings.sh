#!/usr/bin/env bash
# A mount is killed while programs work: tar unpacks, Git commits, SQLite inserts. What the ring then holds is a beginning
# of what these programs were told, with all that was synced.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
wait_whole a
mount_ring m a b c
m=$(at m)
part() { python3 "$here/crashes/beginnings.py" "$@"; }
part archive "$work/archive"

for round in $(sized "1 4" "$(seq 6)"); do
  top=$m/$round told=$work/told-$round
  mkdir "$top" "$top/tar" "$told"
  touch "$told"/{tar,git,sqlite}
  # Below their own directories: once the mount is gone, so are these.
  (cd "$top/tar" && exec tar -xvf "$work/archive") >"$told/tar" 2>"$work/log/tar" &
  programs=($!)
  (cd "$top" && part commit git "$told/git") 2>"$work/log/git" &
  programs+=($!)
  (cd "$top" && part insert sqlite "$told/sqlite") 2>"$work/log/sqlite" &
  programs+=($!)
  background+=("${programs[@]}")
  sleep "$((round % 4)).$((round * 37 % 100))"  # They are at another step each time.
  kill_mount m
  wait "${programs[@]}" 2>/dev/null || true
  mount_ring m a b c
  found=
  for program in tar git sqlite; do
    found+="${found:+, }$(part "check-$program" "$top/$program" "$told/$program" "$work/log/$program" 2>"$work/log/check")" ||
      fail "killed in round $round: $program: $(tail -n 1 "$work/log/check")"
  done
  step "$found"
done

finish
