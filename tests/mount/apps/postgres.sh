#!/usr/bin/env bash
# A PostgreSQL cluster on the ring: made, loaded and driven by pgbench, killed in the middle, recovered; every commit that
# was acknowledged to a client is there. Then the same through another node.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/postgres_lib.sh
. "$here/lib/postgres_lib.sh"

clients=3 scale=$(sized 1 2) crashes=$(sized 1 3) transactions=$(sized 60 150)
start_ring a b c
mount_ring m a
data=$(at m)/cluster
make_cluster "$scale" --wal-segsize="$(sized 1 16)"
ask "create table acknowledged (client integer, number integer, primary key (client, number))"

# What pgbench does by default, and a row that says which transaction of which client it was. Its log has a line for each
# that was acknowledged to it.
cat >"$work/clients/script" <<'SQL'
\set n :n + 1
\set aid random(1, 100000 * :scale)
\set bid random(1, 1 * :scale)
\set tid random(1, 10 * :scale)
\set delta random(-5000, 5000)
begin;
update pgbench_accounts set abalance = abalance + :delta where aid = :aid;
update pgbench_tellers set tbalance = tbalance + :delta where tid = :tid;
update pgbench_branches set bbalance = bbalance + :delta where bid = :bid;
insert into pgbench_history (tid, bid, aid, delta, mtime) values (:tid, :bid, :aid, :delta, current_timestamp);
insert into acknowledged values (:base + :client_id, :n);
end;
SQL
logged() { awk -v client="$2" '$1 == client' "$work/clients/run$1".* 2>/dev/null | wc -l; }  # logged ROUND CLIENT
drive() {  # drive ROUND OPTION...
  "${as_postgres[@]}" pgbench -f "$work/clients/script" -n -s "$scale" -c $clients -j 1 -D n=0 -D base="$1"00 -l \
    --log-prefix="$work/clients/run$1" "${@:2}" >"$work/log/pgbench" 2>&1
}
check() {  # check ROUND SLACK: every client's transactions, and at most SLACK more: the one that it was killed in.
  local client there last acknowledged
  for client in $(seq 0 $((clients - 1))); do
    acknowledged=$(logged "$1" "$client")
    IFS='|' read -r there last < <(ask "select count(*), max(number) from acknowledged where client = $1 * 100 + $client")
    [ "$there" -eq "$last" ] && [ "$there" -ge "$acknowledged" ] && [ "$there" -le $((acknowledged + $2)) ] ||
      fail "round $1, client $client: $acknowledged were acknowledged, $there are there, the last is $last"
    total=$((total + acknowledged))
  done
}
all_sound() {
  is "rows of the history" "$(ask 'select count(*) from pgbench_history')" "$(ask 'select count(*) from acknowledged')"
  sound
}

for round in $(seq "$crashes"); do
  drive "$round" -t 1000000 &
  driver=$!
  background+=("$driver")
  enough() { [ "$(ask "select count(*) from acknowledged where client / 100 = $round")" -ge "$transactions" ] || gone "$driver"; }
  wait_until "$transactions transactions" 600 enough
  running "$driver" || { cat "$work/log/pgbench" >&2; fail "pgbench ended by itself"; }
  dies
  wait_until "pgbench notices" 60 gone "$driver"
  wait "$driver" && fail "pgbench did not notice"
  starts
  grep -q 'redo done' "$work/log/postgres.${runs[postgres]}" || fail "nothing was recovered"
  total=0
  check "$round" 1
  step "killed and recovered: all $total acknowledged transactions are there"
done
drive 4 -t 20 || { cat "$work/log/pgbench" >&2; fail "pgbench after recovery"; }
all_sound
step "it goes on; balances and indexes are right"
stops
remount_ring m c
postgres pg_checksums --check -D "$data" >"$work/log/checksums" || { cat "$work/log/checksums" >&2; fail "pg_checksums"; }
starts
total=0
for round in $(seq "$crashes"); do check "$round" 1; done
check 4 0
all_sound
stops
step "through another node: $total transactions, all checksums right"
finish
