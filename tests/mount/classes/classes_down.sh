#!/usr/bin/env bash
# The only node of a class is down. Programs that wait for its files hold up no others.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

arcs=8
node_options=(--evict-after 1h)
start_node a
for name in b c; do start_node $name a; done
CHORDFS_VIA=$(peer a)
export CHORDFS_VIA
chordfs disk tag "$(peer c)" "$work/data/c" local >/dev/null
wait_until "the tag is known" 60 chordfs class create scratch --disks local --replicas 1 --force
mount_ring writer a b
mkdir "$(at writer)"/{scratch,safe}
chordfs class set /scratch scratch
for name in written copied; do
  chordfs class create $name --replicas 1 --force
  mkdir "$(at writer)/$name"
  chordfs class set /$name $name
done
head -c 1M /dev/urandom >"$work/contents"
# The kernel has fewer slots for read-ahead.
count=80
for name in $(seq -f scratch/%g $count) safe/buffered safe/direct; do cp "$work/contents" "$(at writer)/$name"; done
mkdir "$(at writer)"/{,safe/}limited
chordfs quota set /limited --size 4M
chordfs quota set /safe/limited --size 1500K
mkdir "$(at writer)"/{limited/scratch,moved,target}
for name in limited/scratch moved; do chordfs class set /$name scratch; done
chordfs quota set /target --size 1500K
sync "$(at writer)"
wait_whole a

mount_options=(-o 'hard,cache-size=32M')
mount_ring m a b
m=$(at m)
kill_node c
readers=()
for number in $(seq $count); do
  cmp "$m/scratch/$number" "$work/contents" &
  readers+=($!)
done
all_wait() {
  local reader
  for reader in "${readers[@]}"; do readlink "/proc/$reader/fd/"* | contains /scratch/ || return 1; done
}
wait_until "all readers have opened their files" 120 all_wait
timeout -s KILL 120 cmp "$m/safe/buffered" "$work/contents" || fail "a read waits behind those of another class"
timeout -s KILL 120 dd if="$m/safe/direct" iflag=direct bs=1M status=none | cmp - "$work/contents"
step "a file of another class is read while $count programs wait"

for number in $(seq 12); do
  python3 -c 'import os, sys
source, target = os.open(sys.argv[1], os.O_RDONLY), os.open(sys.argv[2], os.O_WRONLY | os.O_CREAT)
assert os.copy_file_range(source, target, 1 << 20) > 0' "$m/scratch/$number" "$m/safe/copy$number" &
  readers+=($!)
done
has_written() { [ "$(awk '$1 == "wchar:" { print $2 }' "/proc/${readers[-1]}/io")" -ge $((1 << 20)) ] || [ -s "$1" ]; }
for name in limited/scratch moved; do
  dd if="$work/contents" of="$m/$name/waiting" bs=1M conv=fsync status=none &
  readers+=($!)
  wait_until "the writer has dirty data" 120 has_written "$m/$name/waiting"
done
wait_until "the copies have begun" 120 test -e "$m/safe/copy12"
for name in safe/copied safe/limited/file limited/{1,2}; do
  timeout -s KILL 120 cp "$m/safe/buffered" "$m/$name" || fail "the copy $name waits for another class"
done
# Dirty data that waits counts in the quota into which it is moved. Each refusal takes a while.
timeout -s KILL 120 mv "$m/moved" "$m/target"
timeout -s KILL 120 dd if=/dev/zero of="$m/target/beyond" bs=1M count=1 status=none 2>"$work/refusal" &
beyond=$!
fails_saying 'quota' timeout -s KILL 120 dd if=/dev/zero of="$m/limited/beyond" bs=1M count=2 status=none
! wait $beyond || fail "dirty data that was moved below a quota does not count there"
contains quota <"$work/refusal" || fail "the write fails for another reason: $(cat "$work/refusal")"
rm "$m/target/beyond"
mkdir "$m/safe/empty"
timeout -s KILL 120 mv "$m/safe/empty" "$m/safe/limited"
step "files of another class are copied, also below the quota of a writer that waits"

others=()
for number in $(seq 16); do
  timeout -s KILL 120 dd if="$work/contents" of="$m/written/$number" bs=1M conv=fsync status=none &
  others+=($!)
  timeout -s KILL 120 cp "$m/safe/buffered" "$m/copied/$number" &
  others+=($!)
done
for other in "${others[@]}"; do wait "$other" || fail "a new file waits for the node, although its class has others"; done
for file in "$m"/{written,copied}/*; do cmp "$file" "$work/contents"; done
step "new files with one replica go to the nodes that are up"

launch_node c
node_serves c
for reader in "${readers[@]}"; do wait "$reader" || fail "a program that has waited got an error or wrong bytes"; done
step "they go on when the node is back"

wait_until "the rest of the quota is free" 120 dd if=/dev/zero of="$(at writer)/target/rest" bs=476K count=1 status=none
step "the stored data counts only once"
finish
