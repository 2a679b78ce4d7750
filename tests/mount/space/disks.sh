#!/usr/bin/env bash
# A node with four further disks: bad ones are refused; under load one is unmounted and comes back, one fails and is
# replaced, and one is drained. No program notices, and the disks end up equally full.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

d=$work/data
disk() { chordfs disk "$1" "$(peer a)" "${@:2}"; }
of_disk() { { disk ls --json || true; } | field "next(d['$2'] for d in j['disks'] if d['path'] == '$d/$1')"; }
has_state() { [ "$(of_disk "$1" state)" = "$2" ]; }
launch_a() {
  local name data=()
  for name in a "$@"; do data+=("\"$d/$name\""); done
  (IFS=,; printf 'port = %s\ndata = [%s]\nevict-after = 3\narcs = 16\n' "${node_port[a]}" "${data[*]}") >"$work/a.toml"
  new_log node-a
  node_log[a]=$log
  CHORDFS_TEST=$work "$bin/chordfs-node" --config "$work/a.toml" >"$log" 2>&1 </dev/null &
  node_pid[a]=$!
  node_serves a
}
is_even() {
  [ "$(disk ls --json | field "(lambda f: max(f) - min(f) <= 0.05)([d['block_bytes'] / (d['block_bytes'] + d['free_bytes'])
                                                                  for d in j['disks'] if d['state'] == 'active'])")" = True ]
}

small_disks 128 a
small_disks 512 d1 d2 d3 d5
small_disks 768 d4
node_port[a]=$(free_port)
fails_saying 'given twice' "$bin/chordfs-node" "${node_port[a]}" --data "$d/a" --data "$d/d1" --data "$d/d1/"
launch_a d1 d2 d3 d4
node_options=(--evict-after 3)
start_node b a
start_node c a
wait_whole a
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
is "a small first directory" "$(of_disk a state)" records

step "bad disks are refused"
mkdir "$d/d1/again" "$d/d5/used"
: >"$d/d5/used/photo.jpg"
fails_saying 'already' disk add "$d/d1/"
fails_saying 'same filesystem' disk add "$d/d1/again"
fails_saying 'not empty' disk add "$d/d5/used"
fails_saying 'not a directory' disk add "$d/absent"
fails_saying 'disk of another node' chordfs disk add "$(peer b)" "$d/d2"
fails_saying 'metadata' disk drain "$d/a"
fails_saying 'disk drain first' disk forget "$d/d1"
rm -r "$d/d1/again" "$d/d5/used"

mount_ring m a b
head -c 200M /dev/urandom >"$work/contents"
cp "$work/contents" "$(at m)/file"
sync "$(at m)/file"
for name in d1 d2 d3 d4; do [ "$(block_mib_of $name)" -gt 10 ] || fail "$name has $(block_mib_of $name) of 200 MiB"; done
start_probe disks m 60

step "an unmounted disk is never written to, also after a restart, and is used again when it is back"
mkdir "$d/aside"
mount --bind "$d/d1" "$d/aside"
umount -l "$d/d1"
wait_until "the disk counts as failed" 60 has_state d1 failed
fails_saying "the disk $d/d1 of .* has failed" chordfs status
stop_node a
launch_a d1 d2 d3 d4
cp "$work/contents" "$(at m)/second"
is "what is under the mount point" "$(ls -A "$d/d1")" ""
mount --move "$d/aside" "$d/d1"
wait_until "the disk is back" 60 has_state d1 active
wait_whole a

step "a disk fails, and is replaced"
umount -l "$d/d2"
small_disks 512 d2
wait_until "the disk counts as failed" 60 has_state d2 failed
cmp "$work/contents" "$(at m)/file"
fails_saying 'disk forget' disk add "$d/d2"
disk forget "$d/d2"
disk add "$d/d2"
wait_whole a

step "a disk is drained, but not without space"
for name in d1 d2 d4; do head -c 1G /dev/zero >"$d/$name/filler" 2>/dev/null || true; done
has_no_space() { [ "$(of_disk "$1" free_bytes)" = 0 ]; }
wait_until "the node sees that they are full" 60 has_no_space d4
fails_saying 'add a disk first' disk drain "$d/d3"
rm "$d"/d?/filler
disk add "$d/d5"
disk drain "$d/d3"
is "blocks on the drained disk" "$(blocks_of d3)" 0
disk forget "$d/d3"
stop_probe disks

wait_until "the disks are equally full" 300 is_even
wait_whole a
wait_until "verify is clean" 120 verifies a
step "the node remembers its disks, and has everything"
stop_node a
launch_a
is "active disks" "$(disk ls --json | field "sum(d['state'] == 'active' for d in j['disks'])")" 4
wait_whole a
unmount_ring m
stop_node b
chordfs cat /second | cmp - "$work/contents"
verifies a && fail "verify is clean with a node down"
! grep -q 'block' <(grep "$(peer a)" "$work/log/verify") || fail "$(cat "$work/log/verify")"
finish
