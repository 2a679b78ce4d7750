#!/usr/bin/env bash
# Addresses as people read and type them: IPv6, names, a host whose first address is dead, one that nobody else reaches.
# In a network and with an /etc/hosts of its own.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"

isolated || skip "no network of its own to be had"
ip link add home type veth peer name away || skip "no veth pair can be made here"
ip link set away up
ip link set home up
ip address add 10.9.0.1/24 dev home
ip address add 2001:db8::1/64 dev home nodad
ip address add fe80::9:1/64 dev home nodad
# Nobody has 2001:db8::7: whoever calls it waits. It comes first, as IPv6 does.
cat >hosts <<END
127.0.0.1 localhost
127.0.1.1 debian
2001:db8::7 twice
10.9.0.1 twice
END
mount --bind hosts /etc/hosts
[ "$(getent ahosts twice | awk 'NR == 1 { print $1 }')" = 2001:db8::7 ] || skip "the dead address does not come first here"

printed() { chordfs ring --via "$1" --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["nodes"][0]["endpoint"])'; }
says() { grep -q -- "$2" "${node_log[$1]}" || fail "the log of $1 does not say: $2"; }

node_host[six]=[::1]
start_node six
at=$(printed "$(peer six)")
[ "$at" = "[::1]:${node_port[six]}" ] || fail "ring prints $at"
chordfs ring --via "$at" | contains -F " $at " || fail "the table of ring"
chordfs status --via "$at" --json >status || true  # One node keeps too few copies.
grep -qF "\"$at\"" status || fail "status"
code=0
chordfs can-stop "$at" >answer || code=$?
[ $code -le 1 ] && grep -qF "$at" answer || fail "can-stop $at"
echo text >text
chordfs put text /text --via "$at"
chordfs locate /text --via "$at" | contains -F "  $at" || fail "locate"
mount_ring m "$at"
getfattr -n user.chordfs.location "$(at m)/text" | contains -F "node $at" || fail "user.chordfs.location"
# By way of what /proc/self/mounts says.
chordfs cat "$(at m)/text" | cmp text - || fail "the address in the table of mounts"
unmount_ring m
step "IPv6: what is printed can be typed"

node_host[link]='[fe80::9:1%home]'
start_node link
at=$(printed "$(peer link)")
[ "$(chordfs ring --via "$at" --json)" ] || fail "$at"
step "and so can an address with a zone"

node_host[home]=10.9.0.1
start_node home
start_node second "twice:${node_port[home]}"
chordfs put text /text --via "twice:${node_port[home]}"
mount_ring t "twice:${node_port[home]}"
cmp text "$(at t)/text" || fail "by way of a host whose first address is dead"
unmount_ring t
step "a host whose first address is dead is reached at its second"

says second 'only this machine reaches it (--listen 10.9.0.1 lets others join)'
node_host[named]=debian
start_node named
says named 'debian means 127.0.1.1 here (see /etc/hosts), which only this machine reaches: --listen 10.9.0.1 lets'
if grep -q 'only this machine' "${node_log[home]}"; then fail "others can reach 10.9.0.1"; fi
step "a node that only this machine reaches says so, and what to type"
finish
