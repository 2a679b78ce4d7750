#!/usr/bin/env bash
# A node whose first disk is removed or unmounted under it ends. Blocks that a leaving node has lost stay reported.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=4
d=$work/data
small_disks 256 unmounted a leaving leaving.disk
start_node removed
start_node unmounted
rm -r "$d/removed/records"
umount -l "$d/unmounted"

step "the only replicas are lost while their node leaves"
node_options=(--replicas 1)
start_node a
node_options=(--data "$d/leaving.disk")
start_node leaving a
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
wait_whole a
head -c 1M /dev/urandom >"$work/contents"
count=0
has_blocks() { chordfs put "$work/contents" /$((count++)) && [ "$(blocks_of leaving.disk)" -ge 4 ]; }
wait_until "the disk has blocks" 120 has_blocks
chordfs rebalance pause >/dev/null
chordfs leave "$(peer leaving)" --force --no-wait
umount -l "$d/leaving.disk"
chordfs rebalance resume >/dev/null
wait_until "the node has left" 120 gone "${node_pid[leaving]}"
unset "node_pid[leaving]"
holds "j['needs_verify']" || fail "status does not ask for a check"
must_fail "a check of the ring" verifies a
must_fail "status after the check" whole a

step "nodes without their databases end"
for name in removed unmounted; do
  wait_until "node $name ends" 120 gone "${node_pid[$name]}"
  grep -q 'was removed or unmounted' "${node_log[$name]}" || fail "node $name does not say why it has ended"
  unset "node_pid[$name]"
done
no_verify "blocks are lost on purpose"
finish
