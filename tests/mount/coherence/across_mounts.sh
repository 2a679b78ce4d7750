#!/usr/bin/env bash
# Two mounts reach one file or directory in ways that neither a name nor a lock announces: shared mappings, renames that
# race, a hard link from the trash. And a delegation costs nothing to calls that do not need it.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

start_ring a
mount_ring one a
mount_ring other a
one=$(at one) other=$(at other)
chmod 755 "$work" "$work/mnt"
python3 "$here/coherence/across_mounts.py" "$one" "$other"

if [ "$(id -u)" -eq 0 ]; then
  step "a removed ACL entry is not remembered under a new name"
  as_user() { setpriv --reuid 1234 --regid 1234 --clear-groups "$@"; }
  for way in lookup listing; do
    mkdir -p "$one/$way/old"
    touch "$one/$way/old/file"
    chmod 700 "$one/$way/old"
    setfacl -m u:1234:rx,u:99:rx "$one/$way/old"
    as_user cat "$other/$way/old/file"
    setfacl -x u:1234 "$one/$way/old"
    mv "$one/$way"/{old,new}
    # A lookup this soon after the rename would be repeated, which refreshes the ACL.
    sleep 1.5
    [ $way = lookup ] || ls "$other/$way" >/dev/null
    fails_saying 'Permission denied' as_user cat "$other/$way/new/file"
  done

  step "a former owner cannot change the mode through a descriptor"
  install -o 1234 /dev/null "$one/taken"
  {
    chown 0 "$one/taken"
    fails_saying 'not permitted' as_user /usr/bin/python3 -c 'import os; os.fchmod(3, 0o4777)'
  } 3<"$other/taken"
fi

step "a restored hard link leads into a delegated directory"
mkdir -p "$one/top/store" "$one/top/project"
echo first >"$one/top/store/file"
ln "$one/top/store/file" "$one/top/project/file"
rm "$one/top/project/file"
chordfs restore "$other/top/project/file"
echo second >>"$other/top/project/file"
is "what the holder of the delegation reads" "$(xargs <"$one/top/store/file")" "first second"
echo third >>"$one/top/store/file"
echo unrelated >"$one/top/store/new"
sync "$one/top/store"
is "what the other mount reads" "$(cat "$other/top/project/file" "$other/top/store/new" | xargs)" "first second third unrelated"

step "after a pause, a call renews no delegations that it does not need"
log=$(echo "$work"/log/mount-one.*.log)
reports() { grep -c 'since the start' "$log" || true; }
has_reported() { [ "$(reports)" -gt "$1" ]; }
requests() {
  local before
  before=$(reports)
  kill -s USR1 "$(server_of one)"
  wait_until "the mount reports" 60 has_reported "$before"
  sed -nE 's/.*since the start.* ([0-9]+) requests to arcs.*/\1/p' "$log" | tail -n 1
}
for job in $(seq 60); do mkdir "$one/job$job" && : >"$one/job$job/file"; done
sync "$one"
kill -s STOP "$(server_of one)"
sleep 1
kill -s CONT "$(server_of one)"
sleep 1
before=$(requests)
stat "$one/wal.db" >/dev/null
used=$(($(requests) - before))
[ $used -le 15 ] || fail "one stat took $used requests"
finish
