#!/usr/bin/env bash
# Commands and clocks that could take a ring below what it promises are stopped: leave, setup, a wrong date, nodes that
# `recover` has given up.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=8
start_ring a b c d e
CHORDFS_VIA=$(via a b c)
export CHORDFS_VIA
wait_whole a

step "leaves in a row stop at three nodes"
for name in e d; do chordfs leave "$(peer $name)"; done
fails_saying '2 nodes would remain' chordfs leave "$(peer c)"
for name in e d; do
  wait "${node_pid[$name]}"
  unset "node_pid[$name]"
done
wait_whole a

step "the leader of the trash starts with a clock that is two days ahead"
cc -shared -fPIC -x c -o ahead.so - <<'END'
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec* now) {
  const int result = syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && clock == CLOCK_REALTIME) now->tv_sec += 2 * 24 * 3600;
  return result;
}
END
echo precious >file
chordfs put file /file
chordfs rm /file
leader() { for name in a b c; do ! chordfs locate / | contains "^ *node .*$(peer $name)" || echo $name; done; }
wrong=$(leader)
stop_node "$wrong"
LD_PRELOAD=$work/ahead.so launch_node "$wrong"
node_serves "$wrong"
leads_root() { chordfs files "$(peer "$wrong")" --json | contains '"arc":0,"state":"leader"'; }
wait_until "it leads again" 60 leads_root
fails_saying 'its clock is .* ahead' chordfs doctor
sleep 2  # The trash is looked at four times a second.
chordfs restore /file
wait_whole a

step "nodes that recover has given up do not come back"
kill_node b
kill_node c
recovers() { chordfs recover "$(peer b)" "$(peer c)" --yes >"$work/log/recover" 2>&1 && grep -q 'go on from one replica' "$work/log/recover"; }
wait_until "recover" 60 recovers
chordfs put file /after
names_them() { chordfs status >"$work/log/status" || true; ! grep -q 'Start it again' "$work/log/status" || fail "status advises a start"; }
names_them
fails_saying 'recover declared the node of' timeout 60 "$bin/chordfs-node" "${node_port[b]}" --data "$work/data/b"
# On another machine there is no note, so the node hears it from the one that is left.
fails_saying 'recover declared this node lost' timeout 300 "$bin/chordfs-node" "${node_port[c]}" --data "$work/data/c" --notes "$work/elsewhere"
is "the ring" "$(chordfs ls / | xargs)" "after file"

step "a second setup leaves the first node's options alone"
if root_for "chordfs setup"; then
  printf 'port = 6000\nlisten = "10.0.0.8"\ndata = "/srv/disk1"\n' | tee first.toml >node.toml
  fails_saying 'add --replace' chordfs setup --config node.toml --listen 10.0.0.8 --data "$work/disk2"
  cmp first.toml node.toml
fi
finish
