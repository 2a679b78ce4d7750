#!/usr/bin/env bash
# Somebody who is no root mounts in a user namespace of his own: what he makes belongs to him, and others' files stay theirs.
# Then containers use the host's mount: as root of a user namespace, and through an ID-mapped mount.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

[ "$(id -u)" -eq 0 ] || skip "only root can act as another user"
mknod -m 666 "$work/fuse" c 10 229 2>/dev/null || skip "making a device is not permitted here"
user=5101 group=5202
chmod 755 "$work" "$work/mnt"
mkdir "$work/home" "$work/home/m"
chown -R $user:$group "$work/home"
install -D -m 755 -t "$work/programs" "$bin/chordfs-mount"  # The build may be in a folder that he must not enter.

start_node a
mount_ring m a
m=$(at m)
chmod 1777 "$m"
echo roots >"$m/roots"
echo his >"$m/his"
chown $user:$group "$m/his"
touch "$m/listed"
mkdir -m 777 "$m/open"
setfacl -d -m o::rwx "$m/open"
install -m 666 /dev/null "$m/shared"
setfacl -m "u:$user:rw,u:77:r" "$m/listed"
setfacl -d -m "g:$group:rwx" "$m/open"
install -d -m 1777 -o $user -g $group "$m/sticky"
install -m 666 /dev/null "$m/sticky/roots"
install -m 666 /dev/null "$m/open/roots"
install -d -g $group -m 775 "$m/team"
install -g $group -m 664 /dev/null "$m/team/file"
install -o $user -m 600 /dev/null "$m/foreign-group"
install -d -m 700 "$m/granted" "$m/granted-to-other"
install -m 644 /dev/null "$m/granted-to-other/file"
setfacl -m "u:$user:rwx" "$m/granted"
setfacl -m u:77:rwx "$m/granted-to-other"
install -d -m 1733 "$m/drop"
install -o $user -g $group /dev/null "$m/denied"
setfacl -m u:77:- "$m/denied"
install -m 622 /dev/null "$m/mailbox"
install -m 644 /dev/null "$m/open/for-other"
setfacl -m u:77:rw,o::r,g::r,g:$group:r "$m/open/for-other"
mkdir "$m/open/directory-for-other"
setfacl -m u:77:rwx,o::rx,g::rx,g:$group:rx "$m/open/directory-for-other"
install -d -m 1777 -o $user -g 77 "$m/sticky-of-foreign-group"
install -m 666 /dev/null "$m/sticky-of-foreign-group/roots"
install -d -m 744 "$m/listable"
setfacl -m u:77:rwx "$m/listable"
mkdir "$m/listable/inner"
install -m 644 /dev/null "$m/listable/inner/file"

cat >"$work/inside.sh" <<'INSIDE'
set -eu
cd "$1"
chordfs-mount m --via "$2"
trap 'umount m' EXIT
[ "$(stat -c %u:%g m/his)" = 0:0 ] || { echo "his own file belongs to $(stat -c %u:%g m/his)"; exit 1; }
echo made >m/made
mkdir m/directory
chown 0:0 m/made
setfacl -m u:0:r m/made
setfacl -d -m g:0:r m/directory
setfattr -n user.any m/shared
setfattr -x user.any m/shared
touch m/shared
rm m/sticky/roots m/open/roots m/sticky-of-foreign-group/roots
getfacl -cn m/open | grep -q '^default:group:0:rwx'
# The kernel leaves the checks for FS_IOC32_SETFLAGS to the mount.
python3 -c 'import fcntl; fcntl.ioctl(open("m/made"), 0x40046602, bytes(8))'
if python3 -c 'import fcntl; fcntl.ioctl(open("m/shared"), 0x40046602, bytes(8))' 2>/dev/null; then exit 1; fi
touch m/capable
python3 -c 'import os, struct
value = struct.pack("<5I", 0x02000001, 1, 0, 0, 0)
os.setxattr("m/capable", "security.capability", value)
assert os.getxattr("m/capable", "security.capability") == value'
chmod 2755 m/made
test -g m/made
for file in team/file team/new foreign-group granted/new drop/new mailbox; do echo more >>m/$file; done
echo more >>m/his
rm m/his
getfacl -cn m/listed 2>/dev/null | grep -q '^user:0:rw-' || { echo "the list says $(getfacl -cn m/listed)"; exit 1; }
ls m/listable >/dev/null
for forbidden in 'rm -f m/roots' 'mv m/roots m/taken' 'mv m/made m/roots' 'chmod 777 m/roots' 'chmod 700 m' 'touch -d yesterday m' \
  'rm -f m/shared' 'mv m/shared m/taken' 'mv m/made m/shared' 'rmdir m/open' 'chown 0 m/shared' 'chgrp 0 m/shared' \
  'touch -a -d yesterday m' 'touch -m -d yesterday m' 'setfacl -m u:0:r m/shared' 'setfacl -k m/open' \
  'ls m/drop' 'cat m/mailbox' 'ls m/granted-to-other' 'cat m/granted-to-other/file' 'mkdir m/granted-to-other/new' \
  'rm -f m/granted-to-other/file' 'chmod 777 m/team' 'setfacl -m u:0:r m/denied' 'touch -c m/open/for-other' \
  'mv m/open/directory-for-other m/directory' 'cat m/listable/inner/file'; do
  if $forbidden 2>/dev/null; then echo "went well: $forbidden"; wrong=yes; fi
done
[ -z "${wrong-}" ]
INSIDE
chmod 755 "$work/programs" "$work/inside.sh"
# He joins as what he is in there: root of his own namespace, whose keys would else be in /var/lib.
keys=$work/home/keys
join=$(chordfs invite mount --via "$(peer a)" 2>/dev/null)
CHORDFS_KEYS=$keys $join
chown -R $user:$group "$keys"
# unshare, because the machine's own /dev/fuse may be for root alone.
code=0
# shellcheck disable=SC2016  # The inner shell expands this.
unshare -m bash -c 'mount --bind "$0/fuse" /dev/fuse && exec "$@"' "$work" \
  setpriv --reuid $user --regid $group --clear-groups env HOME="$work/home" CHORDFS_KEYS="$keys" PATH="$work/programs:$PATH" \
  unshare -Urm bash "$work/inside.sh" "$work/home" "$(peer a)" >"$work/log/inside" 2>&1 || code=$?
if grep -q 'unshare.*Operation not permitted' "$work/log/inside"; then skip "user namespaces are not permitted here"; fi
[ $code -eq 0 ] || fail "in the user namespace: $(cat "$work/log/inside")"
for name in made directory; do
  [ "$(stat -c %u:%g "$m/$name")" = $user:$group ] || fail "$name belongs to $(stat -c %u:%g "$m/$name")"
done
getfacl -pcn "$m/made" | contains "^user:$user:r--" || fail "the ACL names another user"
getfacl -pcn "$m/directory" | contains "^default:group:$group:r--" || fail "the default ACL names another group"
is "the root for whom a file capability counts" "$(python3 -c 'import os, sys
print(int.from_bytes(os.getxattr(sys.argv[1], "security.capability")[20:], "little"))' "$m/capable")" $user
[ "$(cat "$m/roots")" = roots ] || fail "root's file was changed"
[ "$(stat -c %a:%u "$m")" = 1777:0 ] || fail "the directory of all was changed"
step "what is made in a user namespace belongs to its user outside, and others' files stay theirs"

# shellcheck disable=SC2016  # The inner shell expands this.
unshare -m bash -c 'mount --bind "$0/fuse" /dev/fuse && exec "$@"' "$work" \
  setpriv --reuid $user --regid $group --clear-groups env HOME="$work/home" CHORDFS_KEYS="$keys" PATH="$work/programs:$PATH" \
  unshare -Urm unshare -Urm sh -c 'chordfs-mount "$0" --via "$1" && umount "$0"' "$work/home/m" "$(peer a)" \
  >"$work/log/nested" 2>&1 && fail "a mount in nested user namespaces would act as root"
grep -q 'nested user namespaces' "$work/log/nested" || fail "in nested namespaces: $(cat "$work/log/nested")"
step "nested user namespaces are refused"

part() { CHORDFS_TEST=$work unshare --mount python3 "$here/posix/user_namespace.py" "$@" || fail "$1"; }
part root_keeps_set_gid "$m"
step "root of a user namespace keeps the set-gid bit for its own groups"

if linux_is_at_least 6.12; then
  for option in idmap noidmap; do
    mount_options=(-o "$option")
    mount_ring "$option" a
  done
  part idmap_works "$(at idmap)"
  is "the remover" "$(chordfs trash --json "$(at idmap)/volume" | field "[one['uid'] for one in j['removed']]")" '[300007]'
  part idmap_keeps_set_gid "$(at idmap)"
  part idmap_is_refused "$(at noidmap)"
  step "an ID-mapped mount maps owners, clears the right set-id bits and names removers; noidmap refuses it"
else
  step "this kernel has no ID-mapped mounts of FUSE"
fi
finish
