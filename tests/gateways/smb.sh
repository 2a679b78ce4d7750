#!/usr/bin/env bash
# Two Samba gateways with the configuration of the manual, and smbclient as the client.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "$0")/../mount/lib/lib.sh"
# shellcheck source=tests/gateways/gateways_lib.sh
. "$root/tests/gateways/gateways_lib.sh"

for host in 1 2; do
  start_smb $host
  connect smb$host "$(smb_url $host)"
done

check_files smb1 NT_STATUS_DISK_FULL
check_visibility smb1 smb2
check_visibility direct smb1
check_visibility smb1 direct
ok smb1 log_in
check_outage smb1

step "named streams, Finder info and resource forks follow their file, through both gateways"
{ printf 'AFP\0\0\0\1\0\0\0\0\0\200\0\0\0TEXTttxt'; head -c 36 /dev/zero; } >finder-info
head -c 3M /dev/urandom >fork
holds_file() { expect "$(sha256sum <"$3" | cut -d ' ' -f 1)" "$1" checksum "$2"; }  # holds_file CLIENT PATH LOCAL-FILE
ok smb1 mkdir mac
ok smb1 put mac/new contents
ok smb1 put mac/new:note remark
ok smb1 upload finder-info mac/new:AFP_AfpInfo
ok smb1 upload fork mac/new:AFP_Resource
ok smb1 rename mac/new mac/file
expect 'AFP_AfpInfo AFP_Resource note' smb2 streams mac/file
expect contents smb2 get mac/file
expect remark smb2 get mac/file:note
holds_file smb2 mac/file:AFP_AfpInfo finder-info
holds_file smb2 mac/file:AFP_Resource fork
expect file smb2 ls mac
expect '._file file' direct ls mac

step "a stream is an extended attribute, and has its limits"
head -c 65535 fork >largest
head -c 65536 fork >too-large
ok smb1 upload largest mac/file:largest
holds_file smb2 mac/file:largest largest
expect NT_STATUS_FILE_SYSTEM_LIMITATION smb1 upload too-large mac/file:too-large
expect NT_STATUS_DISK_FULL smb1 upload largest mac/file:second
holds_file smb2 mac/file:largest largest

step "a rename on a direct mount keeps the streams, and leaves the resource fork behind"
ok direct rename mac/file mac/moved
expect remark smb1 get mac/moved:note
holds_file smb1 mac/moved:AFP_AfpInfo finder-info
expect NT_STATUS_OBJECT_NAME_NOT_FOUND smb1 get mac/moved:AFP_Resource
ok direct rename mac/moved mac/file
ok smb2 unlink mac/file
expect '' direct ls mac

step "a lock on a direct mount stops reads over SMB"
ok direct put locked contents
ok direct open locked
ok direct lock
expect NT_STATUS_FILE_LOCK_CONFLICT smb1 get locked
ok direct unlock
ok direct close
expect contents smb1 get locked

step "snapshots that are named by their time are Previous Versions"
ok smb1 mkdir reports
ok smb1 put reports/file first
ok smb1 put reports/file:note remark
ok smb1 put reports/removed removed
chordfs snapshot "$shared" other-name >/dev/null
expect '' smb1 versions reports/file
from_page 'Previous Versions' | grep -v -e --every | PATH=$bin:$PATH on_host 1 sh -e >/dev/null
manual=$(ask smb1 versions reports/file)
ok smb1 put reports/file second
ok smb1 unlink reports/removed
expect first smb2 get "$manual/reports/file"
expect remark smb2 get "$manual/reports/file:note"
expect 'file removed' smb2 ls "$manual/reports"
expect removed smb2 get "$manual/reports/removed"
expect NT_STATUS_MEDIA_WRITE_PROTECTED smb1 put "$manual/reports/file" changed

step "so are scheduled snapshots"
has_new_version() { ! replies "$manual" smb1 versions reports/file; }
from_page 'Previous Versions' | sed -n 's/--every 1h/--every 2s/p' | PATH=$bin:$PATH on_host 1 sh -e >/dev/null
wait_until "a scheduled snapshot is listed" 60 has_new_version
chordfs snapshot "$shared" --every off >/dev/null
versions=$(ask smb1 versions reports/file)
ok smb1 put reports/file third
expect second smb2 get "${versions##* }/reports/file"

step "the nearest directory with snapshots provides the versions"
chordfs snapshot "$shared/reports" 2020-01-02T03.04.05Z >/dev/null
ok smb1 put reports/file fourth
expect @GMT-2020.01.02-03.04.05 smb1 versions reports/file
expect third smb1 get @GMT-2020.01.02-03.04.05/reports/file

step "share modes hold within one gateway only"
mkfifo commands
exec {commands}<>commands
start_group holder sh -c 'exec stdbuf -oL smbclient //10.9.1.2/shared -s /dev/null -U alice%secret -t 300 <commands'
holder_log=$log
# smbclient opens a file without FILE_SHARE_DELETE.
hold() {
  ok smb1 put "$1" contents
  echo "open $1" >&$commands
  wait_for_server holder grep -q "$1: for read/write" "$holder_log"
}
for client in smb2 direct; do
  hold "held-$client"
  expect NT_STATUS_SHARING_VIOLATION smb1 unlink "held-$client"
  ok $client unlink "held-$client"
done

step "an open file outlasts the mount's worker"
hold held
kill_worker 1
expect contents smb1 get held
expect NT_STATUS_SHARING_VIOLATION smb1 unlink held

step "a restart of the gateway closes the file, and keeps its data"
stop_server smb1 KILL
start_smb 1
stop_server holder KILL
expect contents smb1 get held
ok smb1 unlink held

step "nothing is shared without the mount"
stop_server smb1
unmount_gateway 1
start_smb 1
connect unmounted "$(smb_url 1)" NT_STATUS_UNSUCCESSFUL
mount_gateway 1
expect fourth smb1 get reports/file
finish
