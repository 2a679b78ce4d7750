#!/usr/bin/env bash
# A restore gives back one moment, from the trash or from a snapshot, and does all of it or nothing.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a
mount_ring m a
cd "$(at m)"
sql() { python3 -c 'import sqlite3, sys; print(*sqlite3.connect(sys.argv[1], isolation_level=None).execute(sys.argv[2]).fetchone() or ())' "$@"; }
names() { (cd "$1" && find . -mindepth 1 -printf '%P\n' | sort | xargs); }

step "journals and lock files stay in the trash"
mkdir app
sql app/db 'create table t(x)'
for row in 1 2; do sql app/db "insert into t values($row)"; done
touch app/lock app/notes
rm app/lock
rm -r app
is "a dry run" "$(chordfs restore -rn app --json | field "[p.split('/')[-1] for p in j['would_restore']]")" "['app', 'db', 'notes']"
[ ! -e app ] || fail "the dry run has restored something"
chordfs restore -r app
is "what is back" "$(names app)" "db notes"
is "rows" "$(sql app/db 'select count(*) from t')" 2

step "what a gateway has made and removed is not temporary"
mkdir inbox
upload_and_remove_as() {
  python3 -c 'import os, pathlib, sys
pathlib.Path("/proc/self/comm").write_text(sys.argv[1])
os.mknod("inbox/upload")
os.unlink("inbox/upload")' "$@"
}
for server in ganesha.nfsd 'smbd[::1]' rclone; do
  upload_and_remove_as "$server" serve
  chordfs restore -r inbox
  is "what is back of $server" "$(names inbox)" upload
  mv inbox/upload "upload-$server"
done
touch inbox/old
rm inbox/old
upload_and_remove_as rclone sync
chordfs restore -r inbox || true
test ! -e inbox/upload || fail "rclone sync is taken for a gateway"

step "--at leaves out what was made later"
sleep 1.1
moment=$(date '+%F %T')
rm app/notes
sql app/db 'insert into t values(3)'
touch app/later
rm app/later
chordfs restore -r --at "$moment" app
is "what is back" "$(names app)" "db notes"

step "a name is restored through a directory that was made anew, and is charged to its quota"
mkdir out
head -c 300k /dev/urandom >out/result
rm -r out
mkdir out
chordfs quota set out --size 100k
fails_saying 'quota' chordfs restore out/result
chordfs quota rm out
chordfs restore out/result
is "its size" "$(stat -c %s out/result)" 307200

step "files do not come back into a directory that is open to more users"
mkdir -m 700 private
mkdir private/below
touch private/below/secret
sync private/below/secret
rm -r private
mkdir -m 755 private private/below
fails_saying 'private: .*open to more users' chordfs restore -r private
fails_saying 'private: .*open to more users' chordfs restore private/below/secret
is "what is back" "$(names private)" below
chmod 700 private
chordfs restore -r private
is "what is back" "$(names private)" "below below/secret"
mkdir -m 750 listed
setfacl -m u:1005:rwx listed
touch listed/file
sync listed/file
rm -r listed
mkdir -m 750 listed
setfacl -m u:1006:rx listed
fails_saying 'listed: .*open to more users' chordfs restore -r listed
setfacl -x u:1006 -m u:1005:rx listed
chordfs restore -r listed
is "what is back under a narrower ACL" "$(names listed)" file

step "a snapshot is restored within a quota that has no room for two versions, with the quotas below it"
mkdir -p home/alice
head -c 600k /dev/urandom | tee "$work/db" >home/db
echo text >home/alice/file
chordfs quota set home --size 1M
chordfs quota set home/alice --files 50
chordfs snapshot home good
echo x | dd of=home/db conv=notrunc status=none
rm -r home/alice
chordfs snapshot restore home good
cmp "$work/db" home/db
is "the quotas" "$(chordfs quota ls home --json | field "[q['files_max'] for q in j['quotas']]")" "[None, 50]"
chordfs snapshot restore home good --to copy
is "the quotas of a copy" "$(chordfs quota ls copy --json | field "[q['files_max'] for q in j['quotas']]")" "[50]"

step "what could not be finished is not begun"
is_refused() {
  manifest home >"$work/log/before"
  fails_saying "$1.*Nothing was changed" chordfs snapshot restore home good
  manifest home >"$work/log/after"
  same "$work/log/before" "$work/log/after" "a restore that failed has changed something"
}
rm home/db
mkdir home/bob
chordfs snapshot home/bob own
is_refused 'has snapshots'
chordfs snapshot rm home/bob own
chordfs quota set home --size 100k
is_refused 'its quota'
chordfs quota set home --size 1M
if root_for "chattr"; then
  chattr +a home/alice/file
  is_refused 'append-only'
  chattr -a home/alice/file
  # Size and time do not show that an immutable file has changed.
  mkdir sealed
  echo 'version 1' >sealed/release
  seal() { touch -d @1000000000 sealed/release && chattr +i sealed/release; }
  seal
  chordfs snapshot sealed good >/dev/null
  for version in 2 1; do
    chattr -i sealed/release
    echo "version $version" >sealed/release
    seal
    [ $version = 1 ] || fails_saying 'immutable.*Nothing was changed' chordfs snapshot restore sealed good
  done
  chordfs snapshot restore sealed good | contains '0 copied' || fail "an equal immutable file stops the restore"
  chattr -i sealed/release
fi
for _ in once again; do chordfs snapshot restore home good; done
is "what is there" "$(names home)" "alice alice/file db"

step "an interrupted restore reopens the directories that it has closed, or names them"
mkdir -m 700 closed
touch closed/{1..300}
chordfs snapshot closed good >/dev/null
rm closed/*
chmod 077 closed
"$bin/chordfs" snapshot restore closed good >"$work/log/out" 2>&1 &
while [ "$(stat -c %a closed)" = 77 ] && kill -0 $! 2>/dev/null; do :; done
kill $! 2>/dev/null || true
wait $! || true
[ "$(stat -c %a closed)" != 0 ] || grep -q 'give .*closed its mode 77 back' "$work/log/out" ||
  fail "restore says: $(cat "$work/log/out")"

step "files come back only behind the mode that they had"
chmod 755 closed
rm -f closed/*
"$bin/chordfs" snapshot restore closed good >"$work/log/out" 2>&1 &
until compgen -G 'closed/*' >/dev/null || ! kill -0 $! 2>/dev/null; do :; done
is "the directory's mode" "$(stat -c %a closed)" 700
wait $!

step "a file with two names counts once"
mkdir -p linked/inner
chordfs quota set linked --size 3M
head -c 2M /dev/urandom >linked/inner/one
ln linked/inner/{one,two}
rm -r linked/inner
chordfs restore -r linked/inner
chordfs snapshot linked good >/dev/null
echo changed | dd of=linked/inner/one conv=notrunc status=none
chordfs snapshot restore linked good
cmp linked/{,.snapshots/good/}inner/two

step "a second name comes back into a quota that has no room for the file"
mkdir -p across/{first,second}
head -c 2M /dev/urandom >across/first/file
ln across/{first,second}/file
chordfs quota set across/second --size 1M
chordfs snapshot across good >/dev/null
rm across/second/file
chordfs snapshot restore across good
is "the names of the file" "$(stat -c %h across/second/file)" 2

step "a replaced file does not move its charge into the quota that has its second name"
mkdir -p charged/team
chordfs quota set charged/team --size 1M
head -c 600k /dev/urandom >charged/shared
ln charged/{,team/}shared
head -c 450k /dev/urandom >charged/team/own
chordfs snapshot charged good >/dev/null
echo more | tee -a charged/shared charged/team/own >/dev/null
sync charged/shared charged/team/own
chordfs snapshot restore charged good
cmp charged/{,.snapshots/good/}team/own
is "the names of the file" "$(stat -c %h charged/team/shared)" 2

step "nobody covers .snapshots"
mkdir -p home/other/good
must_fail "a rename over .snapshots" mv -T home/other home/.snapshots
cmp "$work/db" home/.snapshots/good/db
cd "$work"
finish
