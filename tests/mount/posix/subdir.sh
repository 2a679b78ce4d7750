#!/usr/bin/env bash
# A mount of a sub-directory shows that directory as its top, to programs and to `chordfs`.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/fstab_lib.sh
. "$here/lib/fstab_lib.sh"
install_helpers

node_port[a]=6000
start_ring a b c
mount_ring all a
whole=$(at all) sub=$(at sub) maps="$(at all)/projects/old maps"
mkdir -p "$maps/data" "$whole/data" "$sub"
echo outside >"$whole/data/file"
echo inside >"$maps/data/file"
ln -s 'old maps' "$whole/projects/link"
chordfs quota set "$maps" --size 8M >/dev/null

fails_saying 'has no directory /nothing' "$bin/chordfs-mount" "$sub" --via 6000 --subdir /nothing/here
fails_saying 'a symbolic link' "$bin/chordfs-mount" "$sub" --via 6000 --subdir /projects/link
fails_saying 'name only one' "$bin/chordfs-mount" "$sub" --via 6000:/data --subdir /projects
new_log mount-sub
printf '%s\n' "localhost,$(peer b):/projects/old\\040maps/ $sub chordfs _netdev,nodirsync,log-file=$log 0 0" >"$work/fstab"
for _ in first again; do CHORDFS_TEST=$work mount -a -T "$work/fstab"; done
is "the top's file" "$(cat "$sub/data/file")" inside
is "the size that df shows" "$(df -k --output=size "$sub" | tail -n 1 | tr -d ' ')" 8192
top=$(stat -c %i "$maps")
is "the top's inode" "$(stat -c %i "$sub")" "$top"
is "what the top lists as .." "$(python3 "$here/posix/subdir.py" parent "$sub")" "$top"
python3 "$here/posix/subdir.py" handles "$sub"
must_fail "writing beyond the quota" dd if=/dev/zero of="$sub/large" bs=1M count=9
rm "$sub/large"
step "mounted from fstab, with its quota as its size"

mv "$sub/data/file" "$sub/moved"
mkdir "$sub/new"
ln "$sub/moved" "$sub/new/linked"
is "what the whole ring shows" "$(cat "$maps/moved" "$maps/new/linked")" $'inside\ninside'
chmod 750 "$maps"
is "the top's mode" "$(stat -c %a "$sub/.")" 750
(cd "$sub" && chordfs rm -r data) | contains -F '/projects/old maps/data' || fail "chordfs rm does not name the ring's path"
if [ -e "$maps/data" ] || [ ! -e "$whole/data/file" ]; then fail "chordfs rm has removed another directory"; fi
chordfs snapshot "$sub" first >/dev/null
is "the snapshot of the top" "$(cat "$sub/.snapshots/first/moved")" inside
mkdir "$work/mnt/bound"
mount --bind "$sub/new" "$work/mnt/bound"
is "a path in a bind mount" "$(chordfs locate "$work/mnt/bound/linked" --json | field 'j["path"]')" '/projects/old maps/new/linked'
umount "$work/mnt/bound"
mount_options=(--subdir 'projects/old maps/.snapshots/first' -o fsname=backup)
mount_ring named a
is "a path in a mount with another name" "$(chordfs cat "$(at named)/moved")" inside
step "calls and commands act below the top"

exec 3>>"$sub/moved"
mv "$maps" "$whole/renamed"
mkdir -p "$maps/new"
pkill -KILL -P "$(keeper_at "$sub")"
echo more >&3
exec 3>&-
is "the file after a crash and a rename of the top" "$(cat "$sub/moved")" $'inside\nmore'
fails_saying 'it was moved' chordfs rm -r "$sub/new"
[ -d "$maps/new" ] || fail "chordfs rm has removed a directory at the top's old path"
umount "$sub"
step "the top stays the same directory after a rename and a crash"
finish
