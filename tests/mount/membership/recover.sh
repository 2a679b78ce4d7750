#!/usr/bin/env bash
# Two of three nodes and their disks are lost for ever: nothing can be written; `chordfs recover` goes on with the copies
# of the third, all of the tree is there, and new nodes take copies again.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

real_tree "$work/tree"
start_ring a b c
mount_ring m c
cp -a "$work/tree" "$(at m)/tree"
# A write that ends with an error may happen all the same, and change its directory: so it has one of its own.
mkdir "$(at m)/beside"
may_lose m /beside/new  # It may be cached just before the lease ends.
sync "$(at m)/tree"
wait_whole a
via=$(peer c)
says() { chordfs "$@" --via "$via" >"$work/out" 2>&1; }
must_fail "recovery from the loss of a node that answers" says recover "$(peer a)"
grep -q 'still answers, so it is not lost' "$work/out" || fail "$(cat "$work/out")"

for name in a b; do
  kill_node "$name"
  rm -r "$work/data/$name"
done
must_fail "a write without a majority" timeout 60 sh -c "echo x >'$(at m)/beside/new' && sync '$(at m)/beside/new'"
step "three nodes, two of them lost with their disks: writes fail"

refuses() { ! says recover "$(peer a)" && grep -q 'no answer, and these nodes may have the newest replicas' "$work/out"; }
wait_until "the node that is not named is asked about" 30 refuses
must_fail "a recovery that nobody confirmed" chordfs recover "$(peer a)" "$(peer b)" --via "$via"
# Not at once: they might just be starting.
advised() { says status || true; grep -q 'chordfs recover' "$work/out"; }
wait_until "status says what can be done" 180 advised
says disk ls
grep -q "$(peer a) does not answer" "$work/out" || fail "disk ls is silent about a lost node: $(cat "$work/out")"
says recover "$(peer a)" "$(peer b)" --yes || fail "chordfs recover: $(cat "$work/out")"
step "$(cat "$work/out")"

works() { timeout 30 sh -c "echo x >'$(at m)/new'" 2>/dev/null; }
wait_until "the mount that stayed can write again" 60 works
same_tree "$work/tree" "$(at m)/tree"
says recover "$(peer a)" "$(peer b)" || fail "there is something left to recover: $(cat "$work/out")"
says recover --yes || fail "a recovery cannot be finished without naming nodes: $(cat "$work/out")"
step "all of the tree is there, and can be changed"

start_node d c
start_node e c
wait_whole c
chordfs verify --quick --via "$via" || fail "copies differ"
same_tree "$work/tree" "$(at m)/tree"
step "two new nodes have copies of everything"
finish
