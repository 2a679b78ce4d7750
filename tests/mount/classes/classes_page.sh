#!/usr/bin/env bash
# A ring of version 0.4 with a mirror and snapshots is upgraded without moving a block. Then a disk fails, and the commands of
# the manual's page on storage classes run as they are printed.
# shellcheck source=tests/released/folder.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../released/folder.sh"
released=$released_folder/1938fd8
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/coding_lib.sh
. "$here/lib/coding_lib.sh"
# shellcheck source=tests/mount/lib/classes_lib.sh
. "$here/lib/classes_lib.sh"
need_release 1938fd8

new=$bin nodes=(a b c d)
host_options=(--evict-after 5)
two_disks 1024 1024 "${nodes[@]}"
far() { CHORDFS_KEYS=$work/keys-far CHORDFS_VIA=$(peer far) "$@"; }
far start_node far

step "version 0.4 stores files, and the other ring mirrors them"
bin=$released
start_hosts "${nodes[@]}"
mkdir -p "$work/tree"/{projects,archive}
for file in projects/{new,old} archive/{1,2}; do head -c 6M /dev/urandom >"$work/tree/$file"; done
touch -d '40 days ago' "$work/tree/projects/old"
mount_ring dht a
cp -a "$work/tree"/* "$(at dht)"
bin=$new chordfs mirror demote /archive --force | contains "(only mapped pages)" || fail "the old mount is not named"
bin=$new chordfs mirror promote /archive --force
unmount_ring dht
chordfs snapshot /archive released
token=$(chordfs invite mirror /projects --json | field "j['token']")
bin=$new far chordfs mirror add /projects --from "$(peer a)" "$token"
bin=$new far chordfs mirror sync /projects
wait_until "the ring is calm" 300 is_calm
list_blocks() { find "$d"/[a-d].disk*/blocks -type f -printf '%p %i\n' | sort; }
list_blocks >"$work/log/blocks"

step "the upgrade moves no block"
bin=$new
for name in "${nodes[@]}"; do
  stop_node "$name"
  start_host "$name"
  wait_whole a
done
fails_saying 'chordfs upgrade' chordfs class create fast
chordfs upgrade
wait_until "the ring is calm" 300 is_calm
same <(list_blocks) "$work/log/blocks" "blocks have moved"

step "a disk fails"
chordfs disk tag "$(peer d)" "$d/d.disk-hdd" hdd
umount -l "$d/d.disk-hdd"
wait_until "the disk counts as failed" 120 has_failed_disks 1
mount_ring dht a
m=$(at dht)

run_as_printed() {
  local name
  step "\$ $1"
  case $1 in
    'chordfs disk ls'*) fails_saying ' failed .* hdd ' eval "$1" ;;
    *10.0.0.7:6000*) for name in a b c; do eval "$(sed -e "s#10.0.0.7:6000#$(peer $name)#" -e "s#/srv/disk1/data#$d/$name.disk-hdd#" <<<"$1")"; done ;;
    systemctl*) eval "$(sed -n 's#^ExecStart=@BIN@/##p' "$root/packaging/service/chordfs-ageing.service.in")" ;;
    *) eval "${1//\/mnt\/dht/$m}" ;;
  esac
}
while IFS= read -r line <&3; do run_as_printed "$line"; done 3< <(awk '/^```/ { is_code = !is_code; next } is_code' \
  "$root/packaging/manual/storage-classes.md")

step "the files are where the page says, and the mirror follows"
is "the classes" "$(for file in projects/{new,old} archive/1; do classes_of_file "/$file"; done | paste -sd ' ')" 'fast cold cold'
lies_only_on 2 hdd || fail "the class cold lies on other disks"
[ -z "$(class_files 1 -path '*.disk-hdd*')" ] || fail "the class fast lies on hard disks"
for top in projects archive; do same_tree "$work/tree/$top" "$m/$top"; done
same_tree "$work/tree/archive" "$m/archive/.snapshots/released"
far chordfs class create local --replicas 1 --force
fails_saying 'new-only' far chordfs class set /projects local
mkdir "$m/projects/sub"
far chordfs mirror sync /projects
far chordfs class set /projects/sub local --new-only
cp "$work/tree/archive/1" "$m/projects/sub/later"
ln "$m/projects/sub/later" "$m/projects/sub/linked"
far chordfs mirror sync /projects
far chordfs mirror verify /projects
is "the class at the secondary" "$(far classes_of_file /projects/sub/later)" local
stop_node far
finish
