# A test sources this file after lib.sh. It gets a ring, a direct mount with the export at $shared, and the hosts 1 and 2,
# which have mounts of their own and the configuration files of the manual. Clients are in the manual's network, 10.0.0.0/24.
#
#   start_nfs HOST · start_smb HOST · stop_server NAME [SIGNAL]     NAME is nfs1, smb2 and so on
#   connect CLIENT TARGET [REPLY] · ask CLIENT CALL... · expect REPLY CLIENT CALL...     client.py has targets and calls
# shellcheck shell=bash disable=SC2034,SC2154

servers=/usr/local/lib/chordfs-tests/gateways
[ -d $servers ] || skip "nfs-ganesha and Samba are missing: tests/gateways/install.sh"
# shellcheck source=tests/mount/lib/hosts_lib.sh
. "$here/lib/hosts_lib.sh"
user=4321

# Prints the code block of the page that begins with this comment.
from_page() {
  awk -v first="# $1" '$0 == first { found = 1 } found && /^```/ { exit } found; END { exit !found }' \
    "$root/packaging/manual/gateways.md" || fail "the page has no block for $1"
}

# ---- Gateways ----

# The host sees the unpacked servers as if they were installed, and has its own /etc and state.
make_gateway() {
  local file
  make_host "$1"
  mkdir "$work/host$1"
  on_host "$1" bash -es "$work/host$1" $servers $user <<'HOST'
mount -t tmpfs none "$1"
mkdir "$1"/{upper,work}
mount -t overlay -o "lowerdir=/etc,upperdir=$1/upper,workdir=$1/work" none /etc
cp -a "$2/usr" "$1"  # One layer must not lie inside another.
mount -t overlay -o "lowerdir=$1/usr:/usr" none /usr
for directory in /run /mnt /var/{lib,log,cache}; do mount -t tmpfs -o mode=755 none "$directory"; done
mkdir -p /mnt/dht /etc/{ganesha,samba} /run/{ganesha,rpcbind,samba} /var/lib/{nfs/ganesha,samba/private} /var/{log,cache}/samba
sed -i '/^\(alice\|_rpc\):/d' /etc/passwd
printf '%s\n' "alice:x:$3:$3::/:/bin/false" '_rpc:x:4322:65534::/:/bin/false' >>/etc/passwd
echo "127.0.0.1 localhost $(hostname)" >/etc/hosts
sed -i 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf
HOST
  ip route replace "10.9.$1.0/24" dev "host$1" src 10.0.0.7
  for file in /etc/ganesha/ganesha.conf /etc/samba/smb.conf; do from_page $file | on_host "$1" tee $file >/dev/null; done
  printf 'secret\nsecret\n' | on_host "$1" smbpasswd -s -a alice >/dev/null
}

declare -A server_pid=()
# Each server leads a process group, because smbd signals its whole group when it ends.
start_group() {  # start_group NAME COMMAND...
  new_log "mount-$1"  # lib.sh shows the logs with this prefix after a failure.
  CHORDFS_TEST=$work setsid "${@:2}" >>"$log" 2>&1 </dev/null &
  server_pid[$1]=$!
}
start_server() { start_group "$1$2" nsenter --target "${host_pid[$2]}" "${host_namespaces[@]}" "${@:3}"; }  # KIND HOST COMMAND...
# smbd overwrites its environment with a process title, so lib.sh cannot find it by the test's mark.
kill_groups() { [ ${#server_pid[@]} -eq 0 ] || kill -s KILL -- "${server_pid[@]/#/-}" 2>/dev/null; }
at_end=kill_groups
group_is_gone() { ! pgrep -g "$1" -r D,R,S,T >/dev/null; }
stop_server() {
  kill -s "${2:-TERM}" -- "-${server_pid[$1]}"
  reap_server "$1"
}
reap_server() {
  wait "${server_pid[$1]}" 2>/dev/null || true
  wait_until "$1 ends" 60 group_is_gone "${server_pid[$1]}"
  unset "server_pid[$1]"
}
succeeds_or_dead() { "${@:2}" || gone "$1"; }
wait_for_server() {  # wait_for_server NAME CONDITION...
  wait_until "$1 serves" 60 succeeds_or_dead "${server_pid[$1]}" "${@:2}"
  running "${server_pid[$1]}" || fail "$1 ended instead of serving"
}
listens() { on_host "$1" ss -Hltn "sport = $2" | contains .; }

# A host has metadata write-back by default, but the test may run in a container.
gateway_options=nodirsync,$(from_page /etc/fstab | awk '$3 == "chordfs" { print $4 }')
mount_gateway() {
  start_server fuse "$1" "$bin/chordfs-mount" /mnt/dht --via "$(via a b c)" -f -o "$gateway_options"
  wait_for_server "fuse$1" on_host "$1" mountpoint -q /mnt/dht
}
unmount_gateway() {
  on_host "$1" umount /mnt/dht
  wait "${server_pid[fuse$1]}" || fail "the mount of host $1 ended with code $?"
  reap_server "fuse$1"
}
# A tmpfs takes the device number that has become free, as after a reboot with another order of mounts.
remount_gateway() {
  local device
  device=$(on_host "$1" stat -c %d /mnt/dht)
  while [ "$(on_host "$1" stat -c %d /mnt/dht)" = "$device" ]; do
    unmount_gateway "$1"
    on_host "$1" mount --mkdir -t tmpfs none /mnt/filler
    mount_gateway "$1"
  done
}
signal_worker() { kill -s "$2" "$(pgrep -n -P "${server_pid[fuse$1]}")"; }  # signal_worker HOST SIGNAL
kill_worker() { signal_worker "$1" KILL; }

start_nfs() {
  if [ -z "${server_pid[rpcbind$1]-}" ]; then
    start_server rpcbind "$1" rpcbind -f
    wait_for_server "rpcbind$1" listens "$1" 111
  fi
  start_server nfs "$1" ganesha.nfsd -F -L STDERR -f /etc/ganesha/ganesha.conf
  wait_for_server "nfs$1" grep -q 'NFS SERVER INITIALIZED' "$log"
}
wait_for_end_of_grace() { wait_for_server "nfs$1" grep -q 'NOT IN GRACE' "$work/log/mount-nfs$1.${runs[mount-nfs$1]}.log"; }
start_smb() {
  start_server smb "$1" smbd --foreground --no-process-group --debug-stdout
  wait_for_server "smb$1" listens "$1" 445
}

before_finish() {
  local name
  for name in "${!server_pid[@]}"; do [[ $name = fuse* ]] || stop_server "$name" KILL; done
  for name in "${!server_pid[@]}"; do unmount_gateway "${name#fuse}"; done
  end_hosts
}

# ---- Clients ----

declare -A client_fd=()
nfs_url() { echo "nfs://10.9.$1.2/shared?version=$2&uid=${3:-$user}&gid=${3:-$user}"; }  # nfs_url HOST VERSION [USER]
smb_url() { echo "smb://10.9.$1.2/shared"; }
send() { echo "${*:2}" >&"${client_fd[$1]}"; }
receive() {
  local reply
  read -r -t "$(time_limit 300)" -u "${client_fd[$1]}" reply || fail "no reply: $*"
  echo "$reply"
}
ask() {
  send "$@"
  receive "$@"
}
expect() { is "${*:2}" "$(ask "${@:2}")" "$1"; }
replies() { [ "$(ask "${@:2}")" = "$1" ]; }
ok() { expect ok "$@"; }
connect() {
  local fd
  exec {fd}<>"/dev/tcp/${client_host:-10.0.0.7}/7000"
  client_fd[$1]=$fd
  expect "${3:-ok}" "$1" "$2"
}

check_files() {  # check_files CLIENT QUOTA-ERROR
  local checksum
  step "$1: writes, reads, renames, a long listing, and a quota"
  ok "$1" mkdir "$1"
  checksum=$(ask "$1" fill "$1/new" 5)
  ok "$1" put "$1/file" replaced
  ok "$1" rename "$1/new" "$1/file"
  is "the contents on a direct mount" "$(sha256sum <"$shared/$1/file")" "$checksum  -"
  is "the owner" "$(stat -c %u "$shared/$1/file")" $user
  expect "$checksum" "$1" checksum "$1/file"
  expect file "$1" ls "$1"
  ok "$1" unlink "$1/file"
  chordfs restore "$shared/$1/file" >/dev/null
  expect "$checksum" direct checksum "$1/file"
  expect "$(echo {1000..1999})" "$1" ls wide
  expect "$2" "$1" fill "limited/$1" 3
  rm -f "$shared/limited/$1"
}
# The reader asks before each change too, so that any cache has the old answer.
check_visibility() {  # check_visibility WRITER READER
  local directory=$1-$2
  step "$2 sees each change of $1 in its next call"
  ok "$1" mkdir "$directory"
  expect '' "$2" ls "$directory"
  [[ $(ask "$2" get "$directory/file") =~ NOENT|NOT_FOUND|NoSuchKey ]] || fail "$2 finds a file that does not exist"
  for text in one two longer; do
    ok "$1" put "$directory/file" $text
    expect $text "$2" get "$directory/file"
  done
  ok "$1" put "$directory/new" renamed
  expect 'file new' "$2" ls "$directory"
  ok "$1" rename "$directory/new" "$directory/file"
  expect renamed "$2" get "$directory/file"
  ok "$1" unlink "$directory/file"
  expect '' "$2" ls "$directory"
}
# The direct mount has the default timeout, so its error shows that the outage is long enough.
check_outage() {  # check_outage CLIENT...
  local client
  step "$*: calls wait through an outage that makes calls on a default mount fail"
  ok direct mkdir outage
  sync "$shared"
  kill -s STOP "${node_pid[@]}"
  sleep 5  # The mounts' leases end.
  for client; do send "$client" put "outage/$client" waited; done
  expect EIO direct get absent
  sleep 10
  kill -s CONT "${node_pid[@]}"
  is "the replies of $*" "$(for client; do receive "$client"; done | xargs)" "$(for client; do echo ok; done | xargs)"
  for client; do expect waited direct get "outage/$client"; done
}

# ---- Setup ----

ip address add 10.0.0.7/32 dev lo
for host in 1 2; do make_gateway $host; done
declare -A node_host=([a]=10.0.0.7 [b]=10.0.0.7 [c]=10.0.0.7)
arcs=8
start_ring a b c
mount_ring direct a b c
shared=$(at direct)/shared
install -d -o $user -g $user "$shared"{,/wide,/limited}
touch "$shared"/wide/{1000..1999}
chordfs quota set "$shared/limited" --size 1M >/dev/null
for host in 1 2; do mount_gateway $host; done

# smbclient keeps caches in these directories.
for directory in /run /var/cache /var/lib/samba; do mount -t tmpfs -o mode=755 none $directory; done
start_group clients python3 "$root/tests/gateways/client.py" 10.0.0.7 7000
wait_for_server clients grep -q serving "$log"
connect direct "$shared"
