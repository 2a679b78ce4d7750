#!/usr/bin/env bash
# The manual's drill, as it is printed: after a rehearsal, the primary is destroyed while PostgreSQL writes, and a new one takes its place.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/sites_lib.sh
. "$here/lib/sites_lib.sh"
# shellcheck source=tests/mount/lib/postgres_lib.sh
. "$here/lib/postgres_lib.sh"

# A line that is `chordfs mirror add` gets its nodes and token from the invitation before it.
follow_manual() {  # follow_manual HEADING
  local line site command invited='' count=0
  while read -r line <&8; do
    site=${line%%#*} command=${line#*# }
    command=${command/--from NODES TOKEN/--from ${invited#*--from }}
    step "$line"
    invited=$("site_${site,}" eval "$command")
    count=$((count + 1))
  done 8< <(awk -v heading="$1" '/^#+ / { inside = $0 ~ "# " heading "$" } inside && /^[AB]# /' "$root/packaging/manual/mirror.md")
  [ $count -gt 0 ] || fail "the manual has no commands under '$1'"
}
transactions() { ask 'select count(*) from pgbench_history'; }

start_sites 50 3
mkdir "$a/projects"
data=$a/projects/cluster
make_cluster 1 --wal-segsize=1
follow_manual 'Set up'
chordfs mirror set /projects --every 2s
start_service
postgres pgbench -n -c 2 -t 1000000 >"$work/log/pgbench" 2>&1 &
background+=($!)
has_enough() { [ "$(transactions)" -ge 100 ]; }
wait_until "PostgreSQL writes" 600 has_enough
wait_until "the first copy is there" 600 test -d "$b/projects/.snapshots/latest"
follow_manual Rehearse
echo rehearsal >"$b/projects/note"
follow_manual 'Follow again'
is "what the rehearsal has written" "$(cat "$b"/projects/.snapshots/diverged-*/note)" rehearsal
[ ! -e "$b/projects/note" ] || fail "the rehearsal's file is still in the mirror"
promised=$(transactions)
touch "$a/projects/marker"
wait_until "the mirror follows" 600 test -e "$b/projects/.snapshots/latest/marker"
wait_until "a round is under way" 600 mirror_is /projects state syncing
for name in a1 a2 a3; do kill_node $name; done
kill_mount_processes a
gone "$server" || dies
wait_until "the dead mount is gone" 60 unmounted a
rm -r "$work"/data/a? "$work/keys-a"
step "site A is destroyed"

follow_manual 'Fail over after a disaster'
data=$b/projects/cluster
starts
sound
[ "$(transactions)" -ge "$promised" ] || fail "$(transactions) transactions are there, and $promised were mirrored"
postgres pgbench -n -t 50 >"$work/log/pgbench" 2>&1
step "PostgreSQL runs at site B"

start_site_a new
follow_manual 'Fail back'
postgres pgbench -n -t 50 >"$work/log/pgbench" 2>&1
promised=$(transactions)
stops
follow_manual 'Switch over'
data=$a/projects/cluster
starts
sound
is "transactions at the new primary" "$(transactions)" "$promised"
stops
stop_service
chordfs mirror sync /projects
chordfs mirror verify /projects
step "PostgreSQL ran at the new site A, which site B mirrors again"
finish
