#!/usr/bin/env bash
# A PostgreSQL cluster under pgbench is snapshotted 5 times at full size (CHORDFS_TEST_ROUNDS: others). Each snapshot starts,
# has every transaction that was acknowledged before it, and its balances, indexes and checksums are right.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/postgres_lib.sh
. "$here/lib/postgres_lib.sh"

rounds=${CHORDFS_TEST_ROUNDS:-$(sized 1 5)}
start_ring a b c
mount_ring m a
mount_ring other b
data=$(at m)/cluster
make_cluster 1 --wal-segsize=1
ask 'alter system set max_wal_size = 4' # MB: checkpoints all the time, so that snapshots meet them.
ask 'alter system set min_wal_size = 2'
ask 'select pg_reload_conf()' >/dev/null

"${as_postgres[@]}" pgbench -n -c 3 -T 3000 >"$work/log/pgbench" 2>&1 &
driver=$!
background+=("$driver")
committed() { ask 'select count(*) from pgbench_history'; }
before=(0)
for round in $(seq "$rounds"); do
  goes_on() { [ "$(committed)" -ge $((before[round - 1] + 30)) ]; }
  wait_until "pgbench goes on" 600 goes_on
  before[round]=$(committed)
  chordfs snapshot "$data" "$round" >/dev/null
done
running "$driver" || fail "pgbench ended: $(cat "$work/log/pgbench")"
stops
wait "$driver" || true
step "$rounds snapshots during ${before[rounds]} transactions"

data=$work/clients/copy
for round in $(seq "$rounds"); do
  cp -a "$(at other)/cluster/.snapshots/$round" "$data"
  rm "$data/postmaster.pid"
  echo 'fsync = off' >>"$data/postgresql.auto.conf"
  starts
  [ "$(committed)" -ge "${before[round]}" ] || fail "snapshot $round has $(committed) of ${before[round]} transactions"
  sound
  stops
  postgres pg_checksums --check -D "$data" >"$work/log/checksums" || fail "snapshot $round: $(cat "$work/log/checksums")"
  rm -r "$data"
done
step "each starts and passes its checks"
finish
