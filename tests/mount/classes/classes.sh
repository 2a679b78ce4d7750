#!/usr/bin/env bash
# Three nodes with two disks each: bad input changes nothing, and every block lies on the disks of its class, also after a
# repair, a drain, an adoption and a change of the class.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"
# shellcheck source=tests/mount/lib/classes_lib.sh
. "$here/lib/classes_lib.sh"

host_options=(--evict-after 3)
two_disks 512 1024 a b c
start_hosts a b c
tag_disks a b c
chordfs keep-deleted 0 >/dev/null
mount_ring m a b c
m=$(at m)
mkdir "$m"/{db,archive,plain} "$m/db/below"
head -c 12M /dev/urandom >"$work/contents"
is_in_place() { classes_are_calm && lies_only_on 1 ssd && lies_only_on 2 hdd && [ "$(class_mib 1) $(class_mib 2)" = "$1" ]; }
check_files() {
  local file
  for file in db/below/old db/new archive/file; do chordfs cat "/$file" | cmp - "$work/contents"; done
}

step "a ring without classes shows none"
is "classes in the status" "$(status "j['classes']")" '[]'
if chordfs disk ls | contains TAG; then fail "disk ls has a new column"; fi
chordfs disk ls --tags | contains " hdd  *$d/a.disk-hdd"

step "bad input is refused"
chordfs class create fast --disks ssd --replicas 3
chordfs class create ' Cold ' --disks HDD --code 2+1
chordfs snapshot /plain first
definitions() { chordfs class ls --json | field "[[c[k] for k in ('name', 'disks', 'replicas', 'coding', 'then')] for c in j['classes']]"; }
chordfs class change fast --then cold --after 30d
before=$(definitions)
fails_saying 'exists already' chordfs class create fast
fails_saying 'the ring has: hdd, meta, ssd' chordfs class create other --disks nvme
fails_saying 'is empty' chordfs class create other --disks ''
fails_saying 'only one' chordfs class create other --replicas 3 --code 2+1
fails_saying 'odd\|1, 3' chordfs class create other --replicas 2
fails_saying '5 replicas need 5 nodes' chordfs class create other --replicas 5
fails_saying 'needs 6 nodes' chordfs class change cold --code 4+2
fails_saying 'no valid name' chordfs class create $'a\e[2Jb'
fails_saying 'end the cycle' chordfs class change cold --then fast --after 1d
fails_saying 'both --then' chordfs class change cold --then default
fails_saying 'chordfs replicas or coding' chordfs class change default --disks ssd
fails_saying 'the ring has: default, fast, cold' chordfs class set /db quick
fails_saying 'snapshot' chordfs class set /plain/.snapshots/first fast
fails_saying 'class cold.*needs 3 nodes' chordfs disk tag "$(peer a)" "$d/a.disk-hdd" ssd --force
fails_saying 'class fast.*too few' chordfs disk tag "$(peer a)" "$d/a.disk-ssd" hdd
fails_saying 'class fast.*too few' chordfs disk drain "$(peer a)" "$d/a.disk-ssd"
fails_saying 'add --force' chordfs class change fast --replicas 1
fails_saying 'nothing was changed' python3 "$here/lib/terminal.py" 'Go on' $'\n' "$bin/chordfs" class change fast --replicas 1
is "the classes" "$(definitions)" "$before"
is "the tags" "$(chordfs class ls --json | field "[(t['tag'], t['disks']) for t in j['tags']]")" "[('hdd', 3), ('meta', 3), ('ssd', 3)]"
chordfs snapshot rm /plain first

step "old and new files get the class of their directory"
dd if="$work/contents" of="$m/db/below/old" bs=1M conv=fsync status=none
chordfs class set /db fast
chordfs class set "$m/archive" cold
for file in db/new archive/file; do dd if="$work/contents" of="$m/$file" bs=1M conv=fsync status=none; done
wait_until "the blocks are in place" 120 is_in_place '72 18'
wait_until "the old blocks are gone" 120 has_no_blocks 0
is "locate" "$(chordfs locate /archive/file --json | field "j['class'], j['blocks'][0]['class'], j['blocks'][0]['coding']")" "('cold', 'cold', '2+1')"
status_text | contains 'class cold (code 2+1) is less safe'
is "what the data survives" "$(status "j['data_survives']")" 1
stored_is_exported() { [ "$(metric 'chordfs_ring_class_stored_bytes{class="fast"}' a b c)" -eq $((72 << 20)) ]; }
wait_until "the metrics have the class" 120 stored_is_exported
size_mib() { df --output=size -B1M "$m/$1" | tail -n 1; }
(($(size_mib db) <= 512 && $(size_mib archive) > 1024)) || fail "df shows $(size_mib db) and $(size_mib archive) MiB"

step "a node that keeps its blocks, but has no disk for new ones, is no spare"
chordfs disk tag "$(peer c)" "$d/c.disk-ssd" other --force
wait_until "status promises nothing" 120 holds "j['can_lose'] == 0"
fails_saying 'class fast' chordfs can-stop "$(peer a)"
chordfs disk tag "$(peer c)" "$d/c.disk-ssd" ssd
wait_until "the blocks are in place" 120 is_in_place '72 18'

step "a failed SSD is not replaced by a hard disk, but by another SSD"
umount -l "$d/a.disk-ssd"
wait_until "status names the class" 120 eval "status_text | contains 'class fast .* on only 2 nodes'"
fails_saying 'class fast' chordfs can-stop "$(peer b)"
fails_saying 'class fast.*could not be emptied' chordfs disk drain "$(peer b)" "$d/b.disk-ssd" --force
dd if="$work/contents" of="$m/db/new" bs=1M conv=fsync status=none
lies_only_on 1 ssd || fail "blocks have spilled"
small_disks 512 a.disk-ssd2
chordfs disk forget "$(peer a)" "$d/a.disk-ssd" --force
rmdir "$d/a.disk-ssd"
chordfs disk add "$(peer a)" "$d/a.disk-ssd2"
wait_until "the repair has ended" 300 is_in_place '72 18'

step "a drain stays within the tag"
small_disks 512 b.disk-hdd2
chordfs disk add "$(peer b)" "$d/b.disk-hdd2"
chordfs disk tag "$(peer b)" "$d/b.disk-hdd2" hdd
chordfs disk drain "$(peer b)" "$d/b.disk-hdd"
is "blocks on the drained disk" "$(blocks_of b.disk-hdd)" 0
wait_until "the blocks are in place" 120 is_in_place '72 18'

step "adopted disks keep their tags and blocks"
kill_node c
find "$d/c" -mindepth 1 -delete
start_host c a
chordfs disk tag "$(peer c)" "$d/c" meta
wait_until "the blocks are in place" 300 is_in_place '72 18'
chordfs disk ls "$(peer c)" | contains " hdd  *$d/c.disk-hdd"
check_files

step "a node that holds fragments on a failed disk cannot leave without a successor"
small_disks 96 d
small_disks 512 d.disk-ssd
start_host d a
mkdir "$d/aside"
mount --bind "$d/c.disk-hdd" "$d/aside"
umount -l "$d/c.disk-hdd"
wait_until "status names the class" 120 eval "status_text | contains 'class cold .* on only 2 nodes'"
fails_saying 'class cold.*needs 3 nodes' chordfs leave "$(peer c)" --force
mount --move "$d/aside" "$d/c.disk-hdd"
wait_until "the disk is back" 120 has_failed_disks 0
leave_node d a
wait_until "the blocks are in place" 300 is_in_place '72 18'

step "a change of the class moves its snapshots too"
chordfs snapshot /db kept
rm "$m/db/new"
chordfs class change fast --disks hdd
lies_only_on 1 hdd || fail "the command has returned before the blocks have moved"
cmp "$m/db/.snapshots/kept/new" "$work/contents"

step "on a terminal, a yes accepts less safety"
python3 "$here/lib/terminal.py" 'Go on' $'y\n' "$bin/chordfs" class change fast --replicas 1 >/dev/null
is "MiB of one replica" "$(class_mib 1)" 24

step "there are fifteen classes"
for number in $(seq 3 15); do chordfs class create "more$number" >/dev/null; done
fails_saying 'reuse one' chordfs class create sixteenth
chordfs class set /plain more15
dd if="$work/contents" of="$m/plain/file" bs=1M conv=fsync status=none
is "the last class" "$(classes_of_file /plain/file)" more15
finish
