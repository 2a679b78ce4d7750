#!/usr/bin/env bash
# `chordfs` acts on the place that a path leads to: in a mount from fstab, in a bind mount, behind symbolic links.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/fstab_lib.sh
. "$here/lib/fstab_lib.sh"

install_helpers
start_ring a
m="$work/from-fstab" volume="$work/a volume"
fstab_mount "$m" "$(peer a)"
mount_ring other a
mkdir -p "$m"/{data,scratch/data,volumes/one/data} "$volume" "$work/local/data"
mount --bind "$m/volumes/one" "$volume"
ln -s "$m/volumes" "$work/link"
ln -s "$m/scratch" "$m/absolute"
ln -s /volumes "$m/out"
path_meant() { chordfs du "$1" --json | field "j['path']"; }

is "in the mount" "$(cd "$m/scratch" && path_meant .)" /scratch
is "in the bind mount" "$(path_meant "$volume/data")" /volumes/one/data
is "behind a link" "$(path_meant "$work/link/one")" /volumes/one
is "behind a link in the ring" "$(path_meant "$m/absolute/data")" /scratch/data
is "up from a link" "$(path_meant "$work/link/../scratch")" /scratch
is "rm in a sub-directory" "$(cd "$m/scratch" && chordfs rm -r data)" "removed /scratch/data"
is "rm of a link" "$(chordfs rm "$m/absolute")" "removed /absolute"

step "what is in doubt is refused"
CHORDFS_VIA=$(peer a)
export CHORDFS_VIA
fails_saying 'leads out of the mounted ring' chordfs rm -r "$m/out/file"
fails_saying 'symbolic link outside' chordfs rm -r "$work/link"
for dots in . .. ../; do fails_saying 'cannot be removed or moved' chordfs rm -r "$volume/data/$dots"; done
fails_saying 'a path is empty' chordfs snapshot restore '' any
fails_saying 'give /' chordfs snapshot restore . any
[[ $(cd "$work/local" && chordfs du data 2>&1) = *'data is not in a mounted ring, so it is taken as /data'* ]] || fail "a relative path is taken silently"

step "a snapshot of a volume, and its restore, leave the rest alone"
chordfs snapshot "$volume" before
echo later | tee "$m/work" >"$volume/junk"
chordfs snapshot restore "$volume" before
is "the volume" "$(ls "$volume")" data
is "the rest" "$(cat "$m/work")" later

step "another mount puts something else where the volume was"
mv "$(at other)/volumes/one" "$(at other)/volumes/moved"
mkdir -p "$(at other)/volumes/one/data"
chordfs rm -r "$volume/data" || true
for kept in volumes/one/data data; do [ -d "$(at other)/$kept" ] || fail "/$kept was removed"; done

umount -i "$volume"
umount "$m"
finish
