#!/usr/bin/env bash
# A mirror on a second ring is exact, costs only the changes, resumes after a kill, and fails over and back.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/sites_lib.sh
. "$here/lib/sites_lib.sh"

mib=$((1 << 20)) large_mib=$(sized 96 1024)
is_exact() {
  local latest
  latest=$(realpath "$b/data/.snapshots/latest")
  same_tree "$a/data" "$latest"
  same_adornments "$a/data" "$latest"
}
sql() { python3 -c 'import sqlite3, sys
with sqlite3.connect(sys.argv[1]) as database:
    print(*(value for statement in sys.argv[2:] for row in database.execute(statement) for value in row))' "$@"; }

start_sites "$(sized 4 50)" "$(sized 1 3)"
mkdir -p "$a/large/tree"
head -c "${large_mib}M" /dev/urandom >"$a/large/tree/image"
add_mirror /large --every 1h --rate 30M
must_fail "status before the first copy" chordfs mirror status
before=$(link_bytes)
start_service
wait_until "most of the first copy has arrived" 600 link_has_passed $((before + large_mib * mib * 3 / 4))
kill_service
chordfs mirror sync /large
is_below "bytes beyond the file's size, with a kill" $(($(link_bytes) - before - large_mib * mib)) $((64 * mib))
mv "$a/large/tree" "$a/large/moved"
is_below "bytes for a rename" "$(sync_cost /large)" $mib
touch -r "$a/large/moved/image" "$work/time"
dd if=/dev/urandom of="$a/large/moved/image" bs=4k seek=5000 count=1 conv=notrunc status=none
touch -r "$work/time" "$a/large/moved/image"
is_below "bytes for a write of 4 KiB" "$(sync_cost /large)" $mib
requests_alone=$(last_requests)
same_tree "$a/large" "$b/large/.snapshots/latest/"
chordfs mirror rm /large
is "snapshots that are left at the primary" "$(site_a chordfs snapshot ls)" "there is no snapshot"

adorned_tree "$a/data"
wide_tree "$a/data/wide" "$(sized 100 10000)"
sql "$a/data/db" 'create table rows(text)' 'insert into rows values (randomblob(3000000))'
chattr +i "$a/data/dir/file" "$a/data/plain"
chattr +a "$a/data/wide/crowded"
site_a chordfs quota set /data/default --size 1M >/dev/null
eval "$(site_a chordfs invite mirror "$a/data" 2>/dev/null) --every 1s --keep 2"
start_service
wait_until "the service has made the first copy" 600 test -d "$b/data/.snapshots/latest/"
echo new >"$a/data/new"
wait_until "the service follows" 600 test -s "$b/data/.snapshots/latest/new"
chordfs mirror verify /data
stop_service
chordfs mirror set /data --every 1h
chordfs mirror sync /data
echo more >>"$a/data/wide/crowded/1"
sync_cost /data >/dev/null
is_below "requests for one change among many files" "$(last_requests)" $((2 * requests_alone))
is_exact
lsattr "$b/data/dir/below/linked" | contains '^-*i' || fail "the immutable flag is missing"
# These are the last two commits, and the first of this hour and perhaps of the last.
history=$(find "$b/data/.snapshots" -mindepth 1 -maxdepth 1 | wc -l)
[[ $history == [34] ]] || fail "the history has $history commits"
chordfs mirror status
status_text | contains 'behind the primary' || fail "status does not show the lag"
for change in "touch $b/data/other" "rm $b/data/new" "chmod 0 $b/data/new" "tee $b/data/new" "mv $b/data/new $b" \
  "ln $b/data/new $b/link" "mkdir $b/data/wide/crowded/more" "setfattr -n user.a $b/data"; do
  # shellcheck disable=SC2086
  fails_saying 'Read-only file system' $change </dev/null
done
step "the service keeps an exact copy, which mounts cannot change"

cp -a "$a/data" "$work/committed"
mv "$a/data/wide" "$a/data/narrow"
rm "$a/data/new"
sql "$a/data/db" 'update rows set text = randomblob(40000000)' 'insert into rows values (1)'
chordfs mirror set /data --every 1s --rate 5M
start_service
is_half_written() { [ "$(stat -c %s "$b/data/db")" -gt 10000000 ]; }
wait_until "the database is half written" 600 is_half_written
kill -s STOP "$service"
is "the round that was stopped" "$(stat -c %s "$b/data/.snapshots/latest/db")" "$(stat -c %s "$work/committed/db")"
fails_saying 'not demoted' chordfs mirror promote /data
chordfs mirror promote /data --force
kill -s CONT "$service"
wait_until "the old worker gives up" 600 grep -q 'warning. /data' "$work/log/mirror.${runs[mirror]}.log"
stop_service
# Reading the live files would change their access times, which the failback would then have to list.
chordfs snapshot "$b/data" promoted >/dev/null
same_tree "$work/committed" "$b/data/.snapshots/promoted"
chordfs snapshot rm "$b/data" promoted >/dev/null
is "the database" "$(sql "$b/data/db" 'pragma integrity_check' 'select count(*) from rows')" 'ok 1'
fails_saying 'quota' dd if=/dev/zero of="$b/data/default/large" bs=1M count=3
rm "$b/data/default/large"
step "a forced promotion fences the worker, and returns to the last commit"

echo later >"$b/data/at-b"
failback=$(chordfs invite mirror /data 2>/dev/null)
fails_saying 'not empty' site_a eval "$failback"
ln "$a/data/db" "$a/saved.db"
site_a chordfs mirror demote /data
site_a eval "$failback"
is_below "bytes for the failback" "$(site_a sync_cost /data)" $mib
same_tree "$b/data" "$a/data"
cp "$a"/data/.snapshots/diverged-*/db "$work/diverged.db"
is "rows that have diverged" "$(sql "$work/diverged.db" 'select count(*) from rows')" 2
cmp "$a/saved.db" "$work/diverged.db" || fail "the failback has changed a file outside the mirror"
exec 7>>"$b/data/at-b"
echo last >&7
chordfs mirror demote /data
if echo refused 2>/dev/null >&7; then fail "an open file is still writable after the demotion"; fi
exec 7>&-
site_a chordfs mirror promote /data
is "the last write" "$(tail -1 "$a/data/at-b")" last
echo again >"$a/data/at-a"
add_mirror /data
is_below "bytes for the first round in the old direction" "$(sync_cost /data)" $mib
is_exact
is "holds at the secondary" "$(chordfs mirror status --json | field "j['holds']")" '[]'
is "holds at the primary" "$(site_a chordfs mirror status --json | field "len(j['holds'])")" 1
step "failed back, with the diverged changes kept"

if full_size; then
  head -c 2M /dev/urandom >"$a/data/far"
  if narrow_link 1mbit; then
    is_below "bytes for 2 MiB on a narrow link" "$(sync_cost /data)" $((4 * mib))
  else
    skip_part "a narrow link needs the kernel's sch_tbf"
  fi
fi
finish
