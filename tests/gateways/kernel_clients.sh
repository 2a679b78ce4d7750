#!/usr/bin/env bash
# The NFS and SMB clients of Linux, in user-mode-linux. Unlike libnfs and smbclient, they cache, recover their state after a
# restart of the server, and take byte-range locks over SMB.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "$0")/../mount/lib/lib.sh"
command -v linux.uml >/dev/null || skip "the package user-mode-linux is not installed"
[ -e /dev/net/tun ] || skip "there is no /dev/net/tun here"
# shellcheck source=tests/gateways/gateways_lib.sh
. "$root/tests/gateways/gateways_lib.sh"

for host in 1 2; do
  start_nfs $host
  start_smb $host
done
for host in 1 2; do wait_for_end_of_grace $host; done

step "the guest mounts both gateways"
ip tuntap add guest mode tap
ip link set guest up
ip route add 10.0.0.9/32 dev guest src 10.0.0.7
sysctl -qw net.ipv4.ip_forward=1
mkdir -p guest/lib
ln -s /usr/lib/uml/modules guest/lib/modules
printf '#!/bin/sh\nexec /sbin/modprobe -d %s "$@"\n' "$work/guest" >guest/modprobe
cat >guest/init <<GUEST
#!/bin/bash -e
trap 'echo o >/proc/sysrq-trigger; sleep 60' EXIT  # A panic's trace would hide the reason.
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t tmpfs none /mnt
echo $work/guest/modprobe >/proc/sys/kernel/modprobe
ip link set lo up
ip address add 10.0.0.9/24 dev vec0
ip link set vec0 up
ip route add default via 10.0.0.7
for host in 1 2; do
  address=10.9.\$host.2
  mount -i --mkdir -t nfs -o vers=4.2,addr=\$address,clientaddr=10.0.0.9 \$address:/shared /mnt/nfs\$host
  mount -i --mkdir -t cifs -o vers=3.1.1,hard,username=alice,password=secret,uid=$user //\$address/shared /mnt/smb\$host
done
mount -i --mkdir -t nfs -o vers=3,nolock,proto=tcp,addr=10.9.1.2 10.9.1.2:/shared /mnt/v3
exec python3 $root/tests/gateways/client.py 10.0.0.9 7000
GUEST
chmod +x guest/{init,modprobe}
start_group guest "$root/tests/mount/lib/uml.sh" "$work/guest" mem=512M init="$work/guest/init" \
  vec0:transport=tap,ifname=guest,gro=1 con0=null,fd:1
wait_for_server guest grep -q serving "$log"
for client in nfs1 nfs2 smb1 smb2 v3; do client_host=10.0.0.9 connect $client /mnt/$client; done

check_files v3 EDQUOT
check_files nfs1 EDQUOT
check_files smb1 ENOSPC
check_outage v3 nfs1 smb1

check_lock() {  # check_lock HOLDER OTHER ERROR
  local file=lock-$1-$2
  step "a lock of $1 excludes $2, which then reads what $1 wrote"
  ok direct put "$file" old
  ok "$1" open "$file"
  ok "$2" open "$file"
  expect old "$2" read
  ok "$1" lock
  expect "$3" "$2" lock
  ok "$1" write 0 new
  ok "$1" unlock
  ok "$2" lock
  expect new "$2" read
  ok "$2" unlock
  ok "$1" close
  ok "$2" close
}
for holder in direct nfs1 smb1; do
  [ $holder = direct ] || check_lock $holder direct EAGAIN
  check_lock $holder nfs2 EAGAIN
  check_lock $holder smb2 EACCES
done
check_lock nfs1 smb1 EACCES
check_lock smb1 nfs1 EAGAIN

step "flock on a direct mount does not exclude flock through a gateway, and NFSv3 locks are local"
for client in nfs1 smb1 v3; do
  call=flock
  [ $client != v3 ] || call=lock
  ok direct put "twice-$client" contents
  for each in direct $client; do
    ok "$each" open "twice-$client"
    ok "$each" $call
  done
  for each in direct $client; do ok "$each" close; done
done

step "SMB sees a change in an open file, and NFS at the next open"
ok direct put cached old
expect old nfs1 get cached
ok smb1 open cached
expect old smb1 read
ok direct put cached new
expect new smb1 read
expect new nfs1 get cached
ok smb1 close

step "NFS finds a new snapshot by its name, although the client has cached the list"
chordfs snapshot "$shared" first >/dev/null
expect first nfs1 ls .snapshots
ok direct put cached newer
chordfs snapshot "$shared" second >/dev/null
expect new nfs1 get .snapshots/first/cached
expect newer nfs1 get .snapshots/second/cached

open_and_lock() {  # open_and_lock CLIENT FILE
  ok direct put "$2" 0
  ok direct open "$2"
  ok "$1" open "$2"
  ok "$1" lock
  ok "$1" write 1 1
}

step "a file whose lock a silent gateway has lost is usable once the holder has closed it"
may_lose fuse1 /shared/revoked
ok v3 put revoked 0
open_and_lock nfs1 revoked
ok nfs1 fsync
signal_worker 1 STOP
wait_until "the lock is revoked" 60 replies ok direct lock
signal_worker 1 CONT
replies EIO nfs1 write 2 2 || expect EIO nfs1 fsync
expect 01 direct read
ok direct close
ask nfs1 close >/dev/null
# The client closes the file at the server in the background.
wait_until "NFSv3 reads the file" 60 replies 01 v3 get revoked
for client in nfs1 v3; do
  checksum=$(ask $client fill revoked 3)
  expect "$checksum" direct checksum revoked
done
fails_saying 'Input/output error' on_host 1 sync /mnt/dht

step "NFSv4 and SMB clients get their open files and locks back after a restart and a remount"
for kind in nfs smb; do
  open_and_lock ${kind}1 "restart-$kind"
  stop_server nfs1 KILL
  stop_server smb1 KILL
  remount_gateway 1
  # The client does not learn that another host has had its lock meanwhile.
  ok direct lock
  ok direct unlock
  start_nfs 1
  start_smb 1
  ok ${kind}1 write 2 2
  ok ${kind}1 fsync
  expect 012 direct read
  expect EAGAIN direct lock
  ok ${kind}1 close
  ok direct close
done

step "another host can take a lock while its gateway is down, and the former holder's writes then fail"
lose_lock() {  # lose_lock KIND
  open_and_lock "${1}2" "lost-$1"
  ok "${1}2" fsync
  stop_server "${1}2" KILL
  wait_until "the lock is free" 60 replies ok direct lock
  "start_$1" 2
}
lose_lock nfs
# The client may cache the write before it notices the restart.
replies EIO nfs2 write 2 2 || expect EIO nfs2 fsync
expect 01 direct read
ok direct close
lose_lock smb
expect EACCES smb2 write 2 2
expect 01 direct read

step "the SMB client writes again, without a lock, once the other host has unlocked"
ok direct unlock
ok smb2 write 2 2
ok direct lock
expect 012 direct read
finish
