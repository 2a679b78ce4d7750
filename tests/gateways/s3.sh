#!/usr/bin/env bash
# Two rclone gateways with the commands of the manual, and rclone and boto3 as clients. Each gateway listens on its host's
# loopback, so its clients run there. The later steps show what the manual says that the server lacks.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "$0")/../mount/lib/lib.sh"
s3_home=/usr/local/lib/chordfs-tests/s3
[ -e $s3_home/installed ] || skip "rclone and boto3 are missing: tests/gateways/install.sh"
# shellcheck source=tests/gateways/gateways_lib.sh
. "$root/tests/gateways/gateways_lib.sh"

chmod 755 "$work"
install -d -o $user -g $user home
# No key or endpoint may come from the caller's environment, or from a metadata service.
as_user=(setpriv --reuid "$user" --regid "$user" --clear-groups env -i -C "$work/home" "CHORDFS_TEST=$work" "HOME=$work/home"
  "PATH=$s3_home/bin:/usr/bin" AWS_EC2_METADATA_DISABLED=true "AWS_CA_BUNDLE=$work/home/certificate")
"${as_user[@]}" openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out certificate -subj /CN=gateway \
  -addext subjectAltName=IP:127.0.0.1 2>/dev/null
start_s3() {  # start_s3 HOST [OPTION...]
  start_server s3_ "$1" "${as_user[@]}" sh -ec "$(from_page 'S3 server') ${*:2}"
  wait_for_server "s3_$1" listens "$1" 8080
}
connect_s3() { client_host=10.9.$2.2 connect "$1" "${3:-http://127.0.0.1:8080}"; }  # connect_s3 CLIENT HOST [TARGET]
cp "$root/tests/gateways/client.py" home
for host in 1 2; do
  start_s3 $host
  start_server boto $host "${as_user[@]}" python3 client.py 10.9.$host.2 7000
  wait_for_server boto$host grep -q serving "$log"
  connect_s3 one$host $host
done

step "the manual's client commands"
mkdir -p home/.config/rclone
# shellcheck disable=SC2088  # This is the block's title.
from_page '~/.config/rclone/rclone.conf' >home/.config/rclone/rclone.conf
head -c 3M /dev/urandom >home/report.pdf
is "the listing" "$(on_host 1 "${as_user[@]}" sh -ec "$(from_page 'S3 client')" | xargs)" '3145728 2026/report.pdf'
cmp home/{report,copy}.pdf
expect '' one2 ls reports

step "a wrong key and no key are refused"
connect_s3 wrong 1 'http://127.0.0.1:8080 WRONG_KEY'
expect SignatureDoesNotMatch wrong buckets
expect SignatureDoesNotMatch wrong put reports/refused contents
must_fail "an upload without a key" on_host 1 "${as_user[@]}" RCLONE_CONFIG_RING_ACCESS_KEY_ID= RCLONE_CONFIG_RING_SECRET_ACCESS_KEY= \
  rclone copyto --retries 1 --s3-no-check-bucket --no-check-dest report.pdf ring:reports/refused
expect ENOENT direct get reports/refused

check_files one1 InternalError
check_visibility one1 one2
check_visibility direct one1
check_visibility one1 direct

step "buckets, prefixes and ranges"
ok one1 mkdir bucket
ok one1 put bucket/a/b/digits 0123456789
expect "$(ask direct ls .)" one2 buckets
expect b/ one2 ls bucket/a
expect 234 one2 range bucket/a/b/digits 2-4
expect 89 one2 range bucket/a/b/digits -2
expect BucketNotEmpty one2 rmdir bucket
ok one1 mkdir empty
ok one2 rmdir empty
expect NoSuchBucket one1 ls empty

step "a multipart upload appears when it is complete, and only its gateway knows it"
for part in 1 2 3; do head -c 5M /dev/urandom >home/part$part; done
upload=$(ask one1 begin_parts bucket/parts)
for part in 3 1 2; do ok one1 put_part bucket/parts "$upload" $part part$part; done
expect NoSuchUpload one2 put_part bucket/parts "$upload" 4 part1
expect a direct ls bucket
ok one1 complete_parts bucket/parts "$upload"
cat home/part{1,2,3} | cmp - "$shared/bucket/parts"
upload=$(ask one1 begin_parts bucket/parts)
ok one1 put_part bucket/parts "$upload" 1 part3
ok one1 abort_parts bucket/parts "$upload"
expect "$(cat home/part{1,2,3} | sha256sum | cut -d ' ' -f 1)" one2 checksum bucket/parts

step "an upload is visible before its end, and an interrupted one removes the old object"
begins_with() { [ "$(head -c 1 "$shared/bucket/key" 2>/dev/null)" = "$1" ]; }
ok one1 put bucket/key old
ok one1 put_first_half bucket/key A
wait_until "the first half is visible" 60 begins_with A
expect A one2 range bucket/key 0-0
ok one1 hang_up
wait_until "the object is gone" 60 test ! -e "$shared/bucket/key"
expect NoSuchKey one2 get bucket/key

step "concurrent uploads of one key mix"
connect_s3 second1 1
# rclone fails an upload if another one writes while it checks the result. It buffers the last 4 KiB of the first half.
first_half_is_written() { begins_with A && [ "$(stat -c %s "$shared/bucket/key")" -ge $(((2 << 20) - 4096)) ]; }
for other in second1 one2; do
  ok one1 put_first_half bucket/key A
  wait_until "the first half is written" 60 first_half_is_written
  ok $other put_first_half bucket/key B
  expect 200 $other put_second_half
  expect 200 one1 put_second_half
  expect B one2 range bucket/key 0-0
  expect A one2 range bucket/key -1
done

step "conditions are ignored, tags and ACLs overwrite, and there are no versions"
ok one1 put_with bucket/key second IfNoneMatch '*'
expect second direct get bucket/key
ok one1 put_with bucket/key third IfMatch '"0"'
expect third direct get bucket/key
ok one1 tag bucket/key
contains '<Tagging' "$shared/bucket/key" || fail "tags no longer overwrite the object"
ok one1 make_private bucket/key
expect '' direct get bucket/key
expect NotImplemented one1 keep_versions bucket
expect InternalError one1 put bucket/key/below contents

step "metadata stays in one gateway's memory"
ok one2 put_with bucket/typed contents ContentType text/csv
ok one2 put_with bucket/noted contents Metadata remark
expect text/csv one2 metadata bucket/typed
expect 'application/octet-stream remark' one2 metadata bucket/noted
has_no_metadata() { for key in typed noted; do expect application/octet-stream "$1" metadata bucket/$key; done; }
has_no_metadata one1
stop_server s3_2 KILL
start_s3 2
connect_s3 one2 2
has_no_metadata one2

check_outage one1

step "over TLS, boto3 uploads only without its optional checksums"
stop_server s3_2 KILL
start_s3 2 --cert certificate --key key
connect_s3 tls 2 https://127.0.0.1:8080
expect MissingContentLength tls put bucket/secret contents
connect_s3 tls 2 'https://127.0.0.1:8080 SECRET_KEY when_required'
ok tls put bucket/secret contents
expect contents tls get bucket/secret

step "nothing is stored without the mount"
stop_server s3_2 KILL
unmount_gateway 2
start_s3 2
connect_s3 unmounted 2
expect InternalError unmounted mkdir bucket
is "the mount point" "$(on_host 2 ls -A /mnt/dht)" ''

step "acknowledged uploads survive the gateway's machine, and one that was under way is partial"
# With this cache rclone reads nothing from the ring between an upload and its answer, which is the harder case.
stop_server s3_1 KILL
start_s3 1 --dir-cache-time 1h
for client in one1 second1; do connect_s3 $client 1; done
ok one1 put bucket/key old
ok second1 put_first_half bucket/key A
wait_until "the first half is visible" 60 begins_with A
ok one1 mkdir burst
send one1 put_many burst acknowledged
wait_until "uploads are acknowledged" 60 grep -qsx 50 home/acknowledged
# The link goes first, so that a mount with metadata write-back would acknowledge uploads that it cannot send.
ip link set host1 down
sleep 2
kill -s KILL -- "-${server_pid[fuse1]}" "$(pgrep -n -P "${server_pid[fuse1]}")" "-${server_pid[s3_1]}" "-${server_pid[boto1]}"
on_host 1 umount -c -f -l /mnt/dht
for name in fuse1 s3_1 boto1; do reap_server $name; done
(cd "$shared/burst" && xargs cat) <home/acknowledged >stored || fail "acknowledged uploads are missing"
same stored home/acknowledged "acknowledged uploads have other contents"
begins_with A || fail "the old object has stayed"
[ "$(stat -c %s "$shared/bucket/key")" -le $((2 << 20)) ] || fail "the unfinished object is not partial"
finish
