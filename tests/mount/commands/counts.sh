#!/usr/bin/env bash
# What calls of programs cost, in counts, because these are the same on a busy machine: requests of the kernel to the
# mount, of the mount to arcs, entries in the arcs' logs, messages among nodes. A call that exceeds its budget fails this
# test. If a change makes a call cheaper, lower its budget. The budgets allow for periodic work by the elapsed time, so only
# a timed run asserts them.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

calls=$(sized 30 300)
unset CHORDFS_TEST_DIRSYNC
export top
top=$(at m)/work
start_ring a b c
wait_whole a
mount_ring m a b c
mkdir "$top"

has_counted() { [ "$(grep -c 'since the start: ' "$1")" -gt "$2" ]; }
# counted WHO PID LOG: what that process has counted so far, as lines "WHO COUNT WHAT".
counted() {
  local seen
  seen=$(grep -c 'since the start: ' "$3") || true
  kill -s USR1 "$2"
  wait_until "$3 has the counts" 60 has_counted "$3" "$seen"
  grep 'since the start: ' "$3" | tail -n 1 | sed "s/.*since the start: /$1 /; s/, /\n$1 /g"
}
all_counted() {
  local node
  date +'time %s%3N ms'
  counted mount "${mount_pid[m]}" "$work/log/mount-m.${runs[mount-m]}.log"
  for node in a b c; do counted node "${node_pid[$node]}" "${node_log[$node]}"; done
}

# The nodes always have something to tell one another. How much that is in a second, is seen while nothing else happens.
# A new ring has more to tell, so the quietest of these seconds counts.
all_counted >"$work/rest"
for _ in $(seq "$(sized 2 8)"); do
  sleep 1
  all_counted >>"$work/rest"
done

failed=
# budget WHAT KERNEL ARCS ENTRIES MESSAGES CALL: CALL is Python, run below $top with i = 0, 1, …
# Entries for the nodes' chores, and their messages, are counted apart: they may be for earlier calls and sessions.
budget() {
  all_counted >"$work/before"
  python3 "$here/commands/counts.py" call "$calls" "$6" || fail "$1"
  all_counted >"$work/after"
  python3 "$here/commands/counts.py" compare "$calls" "$work/rest" "$work/before" "$work/after" "${@:1:5}" || failed+=" $1;"
}

printf '%-24s%13s%13s%13s%13s%13s\n' '' kernel arcs entries messages chores
# In a directory that this mount has made, names are written behind.
budget "own: mkdir" 3.1 0.05+1 0.05+1.5 0.3+8 'os.mkdir(f"d{i}")'
budget "own: create, close" 5.1 0.05+1 0.05+1.2 0.3+8 'os.close(os.open(f"f{i}", os.O_CREAT | os.O_WRONLY))'
budget "own: create 4 KiB" 8.1 0.05+1 0.05+1.2 0.3+8 'write(f"s{i}", os.O_CREAT)'
budget "own: stat, warm" 1.1 0.1 0.1 2 'os.stat(f"f{i}")'
budget "own: read 4 KiB" 5.3 0.1 0.1 2 'read(f"s{i}")'
budget "own: rename" 4.1 0.05+1 0.05+1.2 0.3+8 'os.rename(f"f{i}", f"g{i}")'
budget "own: unlink" 3.1 0.05+1 0.05+1.2 0.3+8 'os.unlink(f"g{i}")'
budget "own: rmdir" 3.1 0.05+1 0.05+1.5 0.3+8 'os.rmdir(f"d{i}")'
budget "own: 4 KiB, fsync" 8.1 1.3 1.1 15 'write(f"s{i}", 0, os.fsync)'
mkdir -p "$work/packed"
head -c $((calls * 3000)) /dev/urandom | split -b 3000 - "$work/packed/"
tar -cf "$work/packed.tar" -C "$work" packed
budget "own: tar -x" 14 0.05+1 0.05+1.2 0.3+8 "i or subprocess.check_call(['tar', '-xf', '$work/packed.tar'])"
remount_ring m a b c
# In one that others may have seen.
budget mkdir 3.1 1.4 1.5 14 'os.mkdir(f"d{i}")'
budget "create, close" 5.1 1.3 1.2 11 'os.close(os.open(f"f{i}", os.O_CREAT | os.O_WRONLY))'
budget "create 4 KiB, close" 8.1 1.4 1.3 15 'write(f"s{i}", os.O_CREAT)'
budget "stat, warm" 1.1 0.2 0.1 2 'os.stat(f"f{i}")'
budget "ls -l" 2.3 0.2 0.1 2 'look(f"f{i}")'
budget "read 4 KiB" 5.3 0.4 0.1 2 'read(f"s{i}")'
budget rename 4.1 1.3 1.1 11 'os.rename(f"f{i}", f"g{i}")'
budget unlink 3.1 0.3 0.3 3 'os.unlink(f"g{i}")'
budget rmdir 3.1 1.7 1.5 17 'os.rmdir(f"d{i}")'
budget "write 4 KiB, fsync" 8.1 1.3 1.1 15 'write(f"s{i}", 0, os.fsync)'
remount_ring m a b c
budget "stat, cold" 1.1 0.2 0.2 4 'os.stat(f"s{i}")'
remount_ring m a b c
budget "read 4 KiB, cold" 6.3 0.3 0.2 4 'read(f"s{i}")'
mapfile -t folders < <(seq -f "$top/above/tree/%g" 0 $((calls / 10 - 1)))
mkdir -p "${folders[@]}"
for folder in "${folders[@]}"; do touch "$folder"/{0..9}; done
remount_ring m a b c
# Below a quota, statfs(2) and a refused write each ask one arc for the directory's sum.
mkdir "$top/limited"
chordfs quota set "$top/limited" --size 4K >/dev/null
head -c 4096 /dev/zero >"$top/limited/full"
touch "$top/limited/more"
python3 "$here/commands/counts.py" call 1 'refused("limited/more"); os.statvfs("limited")'
budget "statfs below a quota" 2.1 1.3 0.1 12 'os.statvfs("limited")'
budget "refused write" 7.1 1.5 0.1 14 'refused("limited/more")'

# Each directory costs a listing and an entry. The path leads through "tree", which changes all the while.
# This comes last, because the nodes write more entries for these files ten seconds later.
budget "rm -rf, a file" 4 0.25+1 0.3+1 3+8 "i or subprocess.check_call(['rm', '-rf', *(f'$top/above/tree/{d}' for d in range($calls // 10))])"

# With -o dirsync each name reaches the ring before its call returns.
mount_options=(-o dirsync)
mount_ring sure a b c
mkdir "$(at sure)"/sure{,/{1..100}}
requests=$(counted mount "${mount_pid[sure]}" "$work/log/mount-sure.1.log" | awk '/requests to arcs/ { print $2 }')
[ "$requests" -gt 100 ] || fail "with -o dirsync, 100 directories took only $requests requests"
[ -z "$failed" ] || fail "over the budget:$failed"
finish
