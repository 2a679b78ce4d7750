#!/usr/bin/env bash
# A link is so slow that uploads take longer than any timeout of a call. They are not sent again and again.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

isolated || skip "network namespaces need root"
ip link set lo mtu 1500
start_node a
mount_ring m a
size=$((4 << 20))
head -c $size /dev/urandom >file
tc qdisc add dev lo root tbf rate 900kbit burst 8k latency 100ms || skip "this kernel cannot limit a link"
dd if=file of="$(at m)/file" bs=128k conv=fsync status=none &
writer=$!
background+=("$writer")
sent() { tc -s qdisc show dev lo | awk '$1 == "Sent" { print $2 }'; }
has_ended() { gone $writer || [ "$(sent)" -gt $((4 * size)) ]; }
wait_until "the upload ends" 300 has_ended
step "$(sent) bytes were sent"
gone $writer || fail "the file was sent four times, and is still not stored"
tc qdisc del dev lo root
wait $writer
remount_ring m a
cmp file "$(at m)/file"
finish
