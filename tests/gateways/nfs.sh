#!/usr/bin/env bash
# Two nfs-ganesha gateways with the configuration of the manual, and libnfs as the client.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "$0")/../mount/lib/lib.sh"
# shellcheck source=tests/gateways/gateways_lib.sh
. "$root/tests/gateways/gateways_lib.sh"

for host in 1 2; do start_nfs $host; done
for host in 1 2; do
  wait_for_end_of_grace $host
  connect v3_$host "$(nfs_url $host 3)"
done
# An idle libnfs does not renew its NFSv4 lease, so these clients connect just before they are used.
connect_v4() { for host in 1 2; do connect v4_$host "$(nfs_url $host 4)"; done; }

# libnfs reports every failed NFSv3 write as EFAULT. kernel_clients.sh checks the real status.
check_files v3_1 EFAULT
connect_v4
check_files v4_1 NFS4ERR_DQUOT
connect_v4
for version in 4 3; do
  check_visibility "v${version}_1" "v${version}_2"
  check_visibility direct "v${version}_1"
  check_visibility "v${version}_1" direct
done

step "the gateway caches neither attributes nor names, also if a directory's mtime is set back as by rsync"
ok direct mkdir copied
ok direct put copied/old contents
touch -d 2020-01-01 "$shared/copied"
expect old v3_1 ls copied
mv "$shared"/copied/{old,new}
touch -d 2020-01-01 "$shared/copied"
expect new v3_1 ls copied
ok v3_1 open copied/new
expect 8 v3_1 size
truncate -s 3 "$shared/copied/new"
expect 3 v3_1 size
ok v3_1 close

# libnfs would lose its NFSv4 lease meanwhile. kernel_clients.sh has a client that renews it.
check_outage v3_1

step "root is squashed, and other networks are refused"
connect root "$(nfs_url 1 3 0)"
expect NFS3ERR_ACCES root mkdir of-root
ip route replace 10.9.2.0/24 dev host2 src 10.9.2.1
connect outside "$(nfs_url 2 3)" MNT3ERR_ACCES
ip route replace 10.9.2.0/24 dev host2 src 10.0.0.7

step "snapshots are readable"
ok direct put file old
chordfs snapshot "$shared" first >/dev/null
ok direct put file new
connect_v4
for client in v3_1 v4_1; do expect old $client get .snapshots/first/file; done

step "a handle reaches a file outside the export"
ok direct put moved contents
ok v3_1 open moved
mv "$shared/moved" "$(at direct)"
expect contents v3_1 read
ok v3_1 close

step "a silent gateway loses no acknowledged write, and a client whose lock it has lost stays fenced"
may_lose fuse1 /shared/locked
ok direct put locked old
ok direct put written 00000000
connect holder "$(nfs_url 1 4)"
ok holder open locked
ok holder lock
ok v3_1 open written
ok v3_1 write 0 1
kill_worker 1
for offset in {1..6}; do ok v3_1 write "$offset" 1; done
signal_worker 1 STOP
ok direct open written
ok direct write 7 2
ok direct close
ok direct open locked
wait_until "the lock is revoked" 60 replies ok direct lock
signal_worker 1 CONT
expect NFS4ERR_IO holder write 0 new
expect old direct read
ok direct close
expect 11111112 direct get written
ok v3_1 close
fails_saying 'Input/output error' on_host 1 sync /mnt/dht
connect_v4

# libnfs 4.0 sends wrong sequence numbers after a lock request, so each client makes only one. kernel_clients.sh does more.
step "an NFSv4 lock outlasts the mount's worker, and excludes the other gateway and a direct mount"
ok v4_1 open file
ok v4_1 lock
ok v4_1 write 0 NEW
kill_worker 1
expect NEW v4_1 read
ok direct open file
expect EAGAIN direct lock
ok v4_2 open file
expect NFS4ERR_DENIED v4_2 lock

step "an NFSv3 handle and its uncommitted writes outlast the gateway, and locks do not"
ok v3_1 put held 0
ok v3_1 open held
ok v3_1 write 1 1
stop_server nfs1 KILL
wait_until "the lock is free" 60 replies ok direct lock
start_nfs 1
ok v3_1 write 2 2
expect 012 v3_1 read

step "the handle outlasts a remount with another device number"
fails_saying busy on_host 1 umount /mnt/dht
stop_server nfs1
remount_gateway 1
start_nfs 1
ok v3_1 write 3 3
expect 0123 v3_1 read

step "the handle is valid at the other gateway, once that has the address"
stop_server nfs1 KILL
unmount_gateway 1
on_host 2 ip address add 10.9.1.2/32 dev eth0
ip route add 10.9.1.2/32 dev host2 src 10.0.0.7
ok v3_1 write 4 4
ok v3_1 close
expect 01234 direct get held
ip route del 10.9.1.2/32

step "nothing is exported without the mount"
start_nfs 1
connect unmounted "$(nfs_url 1 3)" MNT3ERR_ACCES
connect unmounted "$(nfs_url 1 4)" NFS4ERR_NOENT

step "a further export works on the same mount, and not on a second mount"
stop_server nfs1 KILL
mount_gateway 1
on_host 1 mkdir /mnt/second /mnt/dht/{same,other}
on_host 1 "$bin/chordfs-mount" /mnt/second --via "$(via a)"
add_export() {  # add_export ID PATH
  from_page /etc/ganesha/ganesha.conf |
    sed -n "/^EXPORT/,\$ { s|_Id = 1|_Id = $1|; s|/mnt/dht/shared|$2|; s|/shared|/${2##*/}|; p }" |
    on_host 1 tee -a /etc/ganesha/ganesha.conf >/dev/null
}
add_export 2 /mnt/dht/same
add_export 3 /mnt/second/other
start_nfs 1
connect same nfs://10.9.1.2/same
expect '' same ls .
connect other nfs://10.9.1.2/other MNT3ERR_ACCES
stop_server nfs1 KILL
on_host 1 umount /mnt/second
finish
