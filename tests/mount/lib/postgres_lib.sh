# Sourced after lib.sh by the tests that run PostgreSQL, whose cluster is in $data.
# shellcheck shell=bash disable=SC2154

programs=$(find /usr/lib/postgresql -mindepth 2 -maxdepth 2 -name bin | sort -V | tail -1)
[ -x "$programs/initdb" ] && [ -x "$programs/pgbench" ] || fail "PostgreSQL is missing: packaging/install-build-deps.sh"
PATH=$programs:$PATH
as_postgres=()  # It refuses to run as root.
if [ "$(id -u)" -eq 0 ]; then
  as_postgres=(setpriv --reuid=postgres --regid=postgres --clear-groups --)
  chmod 711 "$work" "$work/mnt"
fi
mkdir "$work/clients" "$work/socket"
if [ "$(id -u)" -eq 0 ]; then chown postgres: "$work/clients" "$work/socket"; fi
export PGHOST=$work/socket PGDATABASE=postgres PGUSER=postgres PGCONNECT_TIMEOUT=600
cd "$work/clients"  # Where pgbench leaves its logs.

postgres() { "${as_postgres[@]}" "$@"; }
starts() {
  runs[postgres]=$((${runs[postgres]:-0} + 1))
  # Straight, not by pg_ctl: its number is known, and it has no time limit of its own.
  "${as_postgres[@]}" postgres -D "$data" -k "$work/socket" -c listen_addresses= >"$work/log/postgres.${runs[postgres]}" 2>&1 &
  server=$!
  background+=("$server")
  disown "$server"  # Else the shell reports each as killed.
  answers_or_dead() { pg_isready -q || gone "$server"; }
  wait_until "PostgreSQL answers" 600 answers_or_dead
  running "$server" || { cat "$work/log/postgres.${runs[postgres]}" >&2; fail "PostgreSQL ended"; }
}
stops() {
  kill -s INT "$server"
  wait_until "PostgreSQL stops" 600 gone "$server"
  grep -q 'database system is shut down' "$work/log/postgres.${runs[postgres]}" || fail "PostgreSQL did not end well"
}
all_gone() { local pid; for pid in "$@"; do gone "$pid" || return 1; done; }
dies() {  # At once, with every process that it has.
  local pids
  kill -s STOP "$server"  # So that it starts no other meanwhile.
  mapfile -t pids < <(pgrep -P "$server")
  kill -s KILL "$server" "${pids[@]}" 2>/dev/null || true
  wait_until "PostgreSQL is dead" 60 all_gone "$server" "${pids[@]}"
}
ask() { psql -XAtqc "$1"; }

make_cluster() {  # make_cluster SCALE [OPTION of initdb...]: and it runs, with the tables of pgbench.
  mkdir -m 700 "$data"
  if [ "$(id -u)" -eq 0 ]; then chown postgres: "$data"; fi
  postgres initdb -D "$data" -U postgres -A trust --data-checksums "${@:2}" >"$work/log/initdb" 2>&1 ||
    { cat "$work/log/initdb" >&2; fail "initdb"; }
  step "initdb: $(find "$data" | wc -l) objects"
  starts
  postgres pgbench -i -s "$1" -q >"$work/log/pgbench" 2>&1 || { cat "$work/log/pgbench" >&2; fail "pgbench -i"; }
  step "pgbench -i: $(ask 'select count(*) from pgbench_accounts') rows"
}
sound() {  # What all transactions keep equal.
  local sums
  sums=$(ask "select (select sum(abalance) from pgbench_accounts) = (select sum(delta) from pgbench_history),
    (select sum(tbalance) from pgbench_tellers) = (select sum(delta) from pgbench_history),
    (select sum(bbalance) from pgbench_branches) = (select sum(delta) from pgbench_history)")
  [ "$sums" = 't|t|t' ] || fail "balances: $sums"
  pg_amcheck --install-missing --heapallindexed >"$work/log/amcheck" 2>&1 || { cat "$work/log/amcheck" >&2; fail "pg_amcheck"; }
}
