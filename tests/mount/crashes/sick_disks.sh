#!/usr/bin/env bash
# Four nodes under 2+1: read-only data disks are read and taken back, a forgotten disk can be unmounted, and a node whose first
# disk hangs gives its arcs up.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"

arcs=8
d=$work/data
host_options=(--evict-after 5)
small_disks 96 a b c
small_disks 1024 {a,b,c,d}.disk{1,2}
mkdir "$d/d"
truncate -s 128M "$work/image"
{ mkfs.ext4 -q "$work/image" && mount -o loop "$work/image" "$d/d"; } 2>/dev/null || skip "no loop device can be mounted here"
start_hosts a b c d
chordfs coding 2+1
put_random old 24M
wait_until "all fragments exist" 300 is_calm

step "read-only disks are read"
chordfs repair-rate 1M
for disk in {b,c}.disk{1,2}; do mount -o remount,ro "$d/$disk"; done
write_until_failed() { put_random new 4M && has_failed_disks 4; }
wait_until "the disks count as failed" 120 write_until_failed
is_intact old
is "read-only disks" "$({ chordfs disk ls --json || true; } | field "sum(disk['read_only'] for disk in j['disks'])")" 4

step "they are used again once they work"
for disk in b.disk{1,2} c.disk2; do mount -o remount,rw "$d/$disk"; done
wait_until "three disks are back" 300 has_failed_disks 1
chordfs repair-rate auto

step "the last one is drained, forgotten, unmounted and replaced"
chordfs disk drain "$(peer c)" "$d/c.disk1"
chordfs disk forget "$(peer c)" "$d/c.disk1"
wait_until "the disk can be unmounted" 60 umount "$d/c.disk1"
small_disks 1024 c.disk1
chordfs disk add "$(peer c)" "$d/c.disk1"
wait_until "all fragments exist" 300 is_calm
is_intact old

step "a node whose first disk hangs gives its arcs up, and says so"
# A frozen filesystem could not be cleaned up after a failure.
(while running $$ && [ ! -e "$work/thaw" ]; do sleep 0.2; done; fsfreeze -u "$d/d") &
thaw=$!
fsfreeze -f "$d/d"
chordfs snapshot / first
wait_until "status names the disk" 120 holds "any(node['disk_hangs'] for node in j['nodes'] + j['lost'])"
{ chordfs doctor || true; } | contains 'first disk has not finished a write'
wait_until "its replicas are rebuilt" 300 holds "j['can_lose'] > 0"
chordfs snapshot / second
: >"$work/thaw"
wait "$thaw"
wait_until "the node is back" 120 holds "len(j['nodes']) == 4 and not j['lost']"
wait_until "all fragments exist" 300 is_calm
is_intact old
finish
