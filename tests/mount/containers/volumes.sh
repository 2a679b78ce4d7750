#!/usr/bin/env bash
# Podman's containers on two hosts share a volume, and notice neither a restart of the plugin nor a crash of the mount.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/hosts_lib.sh
. "$here/lib/hosts_lib.sh"

ip address add 10.9.0.1/32 dev lo
for name in a b c; do node_host[$name]=10.9.0.1; done
start_ring a b c
chordfs mkdir /volumes --via "$(peer a)"
volumes=$(at volumes)
mkdir "$volumes"
page_options=$(awk '$3 == "chordfs" { print $4 }' "$root/packaging/manual/containers.md")
start_podman_plugin() { start_plugin "$1" "$volumes" --socket "$work/podman$1/plugin.sock"; }
for host in 1 2; do
  make_host $host
  fails_saying 'not on a ChordFS mount' on_host $host "$bin/chordfs" volume-plugin "$volumes" --socket "$work/unused.sock"
  new_log "mount-host$host"
  on_host $host "$bin/chordfs-mount" "$volumes" --via "$(via a b):/volumes" --log-file "$log" -o "nodirsync,$page_options"
  start_podman_plugin $host
done

# The containers run this machine's own shell.
mkdir -p "$work/rootfs"/{usr,etc}
for link in bin lib lib64; do ln -s "usr/$link" "$work/rootfs/$link"; done
container() {  # container HOST SCRIPT [OPTION...]
  podman_on "$1" run --network none --ulimit nofile=1024 --ulimit nproc=1024 -v /usr:/usr:ro -v data:/data "${@:3}" \
    --rootfs "$work/rootfs" sh -ec "$2"
}
at_end=remove_containers
remove_containers() { for host in "${!host_pid[@]}"; do podman_on "$host" rm --all --force --time 0 >/dev/null 2>&1; done; }

fails_saying "unknown volume option 'sise'" podman_on 1 volume create --driver chordfs -o sise=10M data
fails_saying "no class 'fast'" podman_on 1 volume create --driver chordfs -o class=fast data
chordfs class create fast --via "$(peer a)"
podman_on 1 volume create --driver chordfs -o size=10M -o mode=1777 -o class=fast data >/dev/null
is "the volume's class" "$(chordfs class get /volumes/data --via "$(peer a)" --json | field "j['class']")" fast
podman_on 2 volume create --driver chordfs data >/dev/null
is "the volume on the second host" "$(container 2 'stat -c %a /data; df -k --output=size /data | tail -n 1 | tr -d " "' --rm)" $'1777\n10240'
fails_saying 'quota exceeded' container 1 'dd if=/dev/zero of=/data/large bs=1M count=11' --rm
container 2 'rm /data/large' --rm
step "a volume with a quota, on two hosts"

# Each container appends to one file that it keeps open, and creates and reads back others, until it is told to stop.
for host in 1 2; do
  container $host "exec 3>>/data/log; i=0
    until [ -e /data/stop ]; do
      i=\$((i + 1)); echo \"$host \$i\" >&3; echo \$i >/data/new$host; mv /data/new$host /data/count$host
      [ \$(cat /data/count$host) = \$i ]; sleep 0.02
    done" --detach --name writer >/dev/null
done
count_of() { on_host 2 cat "$volumes/data/count$1" 2>/dev/null || echo 0; }
has_passed() { [ "$(count_of "$1")" -gt "$2" ]; }
both_go_on() {
  for host in 1 2; do wait_until "the container on host $host goes on" 120 has_passed $host $(($(count_of $host) + 10)); done
}
both_go_on
for round in 1 2; do
  kill_plugin $round
  for pid in $(marked "$work"); do
    if grep -qsx chordfs-mount "/proc/$pid/comm"; then kill -s KILL "$pid"; fi
  done
  both_go_on
  start_podman_plugin $round
done
on_host 1 touch "$volumes/data/stop"
for host in 1 2; do
  is "the exit code on host $host" "$(podman_on $host wait writer)$(podman_on $host logs writer 2>&1)" 0
  is "the lines of host $host" "$(on_host 1 grep "^$host " "$volumes/data/log" | cut -d ' ' -f 2)" "$(seq "$(count_of $host)")"
  podman_on $host rm writer >/dev/null
done
step "the plugins and the mounts' workers were killed, and the programs saw no error"

container 2 'sleep 1000' --detach --name user >/dev/null
fails_saying 'a container on host2.* uses volume data' podman_on 1 volume rm data
on_host 2 test -s "$volumes/data/log" || fail "a refused removal has removed files"
podman_on 2 rm --force --time 0 user >/dev/null
podman_on 2 volume rm data >/dev/null
is "the volumes that are left" "$(chordfs ls /volumes --via "$(peer a)" | sed '/^\./d')" ''
chordfs restore -r /volumes/data --via "$(peer a)" >/dev/null
on_host 1 test -s "$volumes/data/log" || fail "the trash does not have the volume"
step "a volume that another host uses is not removed"

# These are requests of Docker, which docker.sh runs itself.
ask() {  # ask HOST METHOD VOLUME [OPTIONS] prints the plugin's answer.
  local body="{\"Name\":\"$3\",\"ID\":\"c0ffee\",\"Opts\":{${4-}}}"
  printf 'POST /VolumeDriver.%s HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s' "$2" ${#body} "$body" |
    socat -t 300 - "UNIX-CONNECT:$work/podman$1/plugin.sock" | tail -n 1
}
for method in Create Mount Mount Unmount; do ask 1 $method copied >/dev/null; done
ask 2 Remove copied | contains 'a container on host1' || fail "the end of docker cp has ended the container's use"
is "the last Unmount, and the removal" "$(ask 1 Unmount copied) $(ask 2 Remove copied)" '{} {}'
step "uses with one mount ID are counted"

# The link that stays is as from an interrupted conversion.
for with_link in rm true; do
  for method in Create Mount; do ask 1 $method earlier >/dev/null; done
  on_host 1 sh -ec "cd $volumes/.in-use/earlier; use=\$(ls); $with_link \$use
    { cat /proc/sys/kernel/random/boot_id; echo 2; } >\${use%.*.*}; touch \${use%@*}@0 \${use%.*.*}.0.1"
  ask 1 Unmount earlier >/dev/null
  ask 2 Remove earlier | contains 'a container on host1' || fail "a use that version 0.4 has counted is lost"
  is "the last Unmount, and the removal" "$(ask 1 Unmount earlier) $(ask 2 Remove earlier)" '{} {}'
done
step "uses of version 0.4 count, and those of an earlier boot do not"

ask 1 Create full >/dev/null
on_host 1 sh -c "echo contents >$volumes/full/file"
chordfs quota set /volumes --size 1 --files 1 --via "$(peer a)" >/dev/null
is "a Mount at a full quota" "$(ask 1 Mount full | field "j.get('Mountpoint', j)")" "$volumes/full"
ask 2 Remove full | contains 'a container on host1' || fail "a use at a full quota is not recorded"
is "the Unmount, and the removal" "$(ask 1 Unmount full) $(ask 2 Remove full)" '{} {}'
chordfs quota set /volumes --size 0 --files 0 --via "$(peer a)" >/dev/null
step "a volume is used while the quota of all volumes is full"

ask 1 Create kept >/dev/null
on_host 1 sh -ec "cd $volumes/kept; mkdir below; touch a b c d"
chordfs snapshot /volumes/kept/below one --via "$(peer a)" >/dev/null
ask 1 Remove kept | contains 'has snapshots' || fail "a volume with a snapshot below its top is not refused"
chordfs snapshot rm /volumes/kept/below one --via "$(peer a)" >/dev/null
on_host 1 chattr +i "$volumes/kept/c"
ask 1 Remove kept | contains 'is immutable' || fail "a volume with an immutable file is not refused"
on_host 1 chattr -i "$volumes/kept/c"
on_host 1 chattr +a "$volumes"
ask 1 Remove kept | contains 'append-only' || fail "a volume in an append-only directory is not refused"
on_host 1 chattr -a "$volumes"
is "the files after refused removals" "$(on_host 1 ls "$volumes/kept" | xargs)" "a b below c d"
on_host 1 python3 -c 'import os, sys
for name in [sys.argv[1]] + ["x" * 200] * 150: os.makedirs(name, exist_ok=True), os.chdir(name)' "$volumes/kept"
is "the removal" "$(ask 1 Remove kept)" '{}'
step "a volume that cannot be removed whole keeps all its files"

is "a repeated Create" "$(for host in 1 2; do ask $host Create quick '"class":"fast"'; echo; done | xargs)" '{} {}'
ask 2 Create quick '"class":"default"' | contains 'another class' || fail "a volume passes for one of another class"
ask 1 Remove quick >/dev/null

podman_on 2 volume create --driver chordfs unused >/dev/null
podman_on 2 volume prune --force >/dev/null
is "the volumes after a prune" "$(chordfs ls /volumes --via "$(peer a)" | grep -o -e data -e unused)" data
step "Podman's prune removes the volumes that it knows"

ask 2 Get data >/dev/null
for host in 1 2; do
  kill_plugin $host
  on_host $host umount "$volumes"
done
start_podman_plugin 2
is "a known volume without the mount" "$(ask 2 Get data | field "j['Volume']['Mountpoint']")" "$volumes/data"
ask 2 Mount data | contains 'not on a ChordFS mount' || fail "a volume is handed out without the mount"
kill_plugin 2
step "without the ring a known volume still exists, and cannot be used"
finish
