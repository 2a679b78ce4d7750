#!/usr/bin/env bash
# Backups from a snapshot that is taken anew under its name read only what has changed, and `snapshot diff` lists that.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a b c
mount_ring m a
data=$(at m)/data
snapshot=$data/.snapshots/backup
files=$(sized 300 10000)
wide_tree "$data" "$files"
export RESTIC_REPOSITORY=$work/repository RESTIC_PASSWORD=test RESTIC_CACHE_DIR=$work/cache
restic init -q
back_up() {  # back_up DAY prints how many files restic finds new, changed and unchanged.
  chordfs snapshot "$data" backup >/dev/null
  tar -g "$work/state" -C "$snapshot" -cf "$work/$1.tar" .
  restic backup --json "$snapshot" | tail -n 1 | field 'j["files_new"], j["files_changed"], j["files_unmodified"]'
  chordfs snapshot rm "$data" backup >/dev/null
}
in_tar() { tar -tf "$work/$1.tar" | sed '/\/$/d'; }

# tar takes the start of a backup from a coarse clock, and saves what is not older.
sleep 1
is "the first backup" "$(back_up 1)" "($files, 0, 0)"
is "the second backup" "$(back_up 2)" "(0, 0, $files)"
is "what tar saves again" "$(in_tar 2)" ''
echo other >"$data/crowded/7"
is "the third backup" "$(back_up 3)" "(0, 1, $((files - 1)))"
is "what tar saves after a change" "$(in_tar 3)" ./crowded/7
step "restic and tar -g skip $files unchanged files"

# A process that has the old snapshot's file open must not make the kernel take the new one's for it.
chordfs snapshot "$data" backup >/dev/null
exec 3<"$snapshot/crowded/7"
cat <&3 >/dev/null
chordfs snapshot rm "$data" backup >/dev/null
echo third >"$data/crowded/7"
chordfs snapshot "$data" backup >/dev/null
is "the file of the new snapshot" "$(cat "$snapshot/crowded/7")" third
exec 3<&-
echo fifth >"$data/crowded/7"
chordfs snapshot "$data" later >/dev/null
must_fail "diff of a snapshot and the live file" diff "$snapshot/crowded/7" "$data/crowded/7"
must_fail "diff of two snapshots" diff "$snapshot/crowded/7" "$data/.snapshots/later/crowded/7"
cp "$snapshot/crowded/7" "$data/crowded/7"
python3 -c 'import os, sys; assert all(one.inode() == one.stat().st_ino for one in os.scandir(sys.argv[1]))' "$snapshot/crowded"
step "diff and cp tell the files of snapshots from live ones"

mkdir -p "$data/gone/below" "$data/turns"
touch "$data/gone/below/file" "$data/turns/file" "$data/becomes" "$data/stays" "$data/private"
chordfs snapshot "$data" old >/dev/null
cat "$data/crowded/9" >/dev/null
is "the differences of an unchanged tree" "$(chordfs snapshot diff "$data" old)" ''
rm -r "$data/gone" "$data/turns" "$data/becomes"
mkdir -p "$data/#new" "$data/becomes"
echo 1 | tee "$data/#new/file" "$data/turns" "$data/becomes/file" >>"$data/crowded/8"
chmod 600 "$data/private"
mv "$data/crowded/9" "$data/nine"
expected=$(printf '%s\n' '+ #new/' '+ #new/file' 'M ./' 'M becomes/' '+ becomes/file' 'M crowded/' 'M crowded/8' '- crowded/9' \
  '- gone/' '+ nine' 'M private' 'M turns')
is "the differences from the live tree" "$(chordfs snapshot diff "$data" old)" "$expected"
touch "$data/two"$'\n'"lines"
chordfs snapshot "$data" new >/dev/null
is "the JSON" "$(chordfs snapshot diff "$data" old new --json | field '[len(j[kind]) for kind in ("added", "changed", "removed")]')" '[5, 6, 2]'
fails_saying 'use --null' chordfs snapshot diff "$data" old new --paths
fails_saying 'no snapshot none' chordfs snapshot diff "$data" old none
folder=$(((files - 1) / 1000))
mv "$data/$folder" "$data/zero"
mv "$data/nine" "$data/stays"
is "the renames" "$(chordfs snapshot diff "$data" new --renames | grep -v '^M')" $'- stays\nR nine -> stays\nR '"$folder/ -> zero/"
fails_saying 'only with diff' chordfs snapshot diff "$data" new --renames --paths
mkdir "$data/moves"
for name in block plain; do seq 100000 >"$data/moves/$name"; done
for name in inline xattr; do echo 1 >"$data/moves/$name"; done
chordfs snapshot "$data/moves" before >/dev/null
setfattr -n user.note -v new "$data/moves/xattr"
for name in block inline; do
  printf x | dd of="$data/moves/$name" conv=notrunc status=none
  touch -r "$data/moves/.snapshots/before/$name" "$data/moves/$name"
done
for name in block inline plain xattr; do mv "$data/moves/$name" "$data/moves/$name.2"; done
is "renamed files that have changed under their old mtime" "$(chordfs snapshot diff "$data/moves" before --renames | grep '^M')" \
  $'M ./\nM block.2\nM inline.2\nM xattr.2'
step "snapshot diff lists the changes"

(cd "$data/moves" && seq -f %0250g 400 | xargs touch)
to_full_disk() { chordfs "$@" >/dev/full; }
fails_saying 'cannot write to standard output: No space' to_full_disk snapshot diff "$data/moves" before
fails_saying 'cannot write to standard output: No space' to_full_disk status --watch --via "$(via "${!node_pid[@]}")"
code=0
chordfs snapshot diff "$data/moves" before 2>&1 | head -c 1 >/dev/null || code=$?
is "the exit code after the reader has gone" $code 1
step "output that cannot be written fails the command"
finish
