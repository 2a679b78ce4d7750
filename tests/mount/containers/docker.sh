#!/usr/bin/env bash
# Docker's engine on two hosts: a volume stays the ring's through an outage, and is not removed while a container uses it.
# Also what the manual says about options, `volume prune` and Compose.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
# shellcheck source=tests/mount/lib/docker_lib.sh
. "$here/lib/docker_lib.sh"

ip address add 10.9.0.1/32 dev lo
node_host[a]=10.9.0.1
arcs=4
start_ring a
export CHORDFS_VIA
CHORDFS_VIA=$(peer a)
mount_ring owner a
install -d -o $host_root -g $host_root "$(at owner)/volumes"
unmount_ring owner
volumes=$(at volumes)
mkdir "$volumes"

# Host 2 has the manual's options. Host 1 has the default ones, with which calls fail in an outage.
mount_volumes() {
  local options=('' nodirsync "nodirsync,$(awk '$3 == "chordfs" { print $4 }' "$root/packaging/manual/containers.md")")
  new_log "mount-host$1"
  chown $host_root "$log"
  on_host "$1" "$bin/chordfs-mount" "$volumes" --via "$(peer a):/volumes" --log-file "$log" -o "${options[$1]}"
}
unmounted_on() { on_host "$1" umount "$volumes" 2>>"$work/log/unmount"; }
# The containers run this machine's own shell. The image has a directory /filled, and no /data.
install -d -m 755 "$work/rootfs"/{,usr,filled}
for link in bin lib lib64; do ln -s "usr/$link" "$work/rootfs/$link"; done
common=(--pull never --network none -v /usr:/usr:ro)
run() { docker_on "$1" run --rm "${common[@]}" -v "$2" shell /bin/sh -ec "$3"; }  # run HOST VOLUME:PATH SCRIPT
driver_of() { docker_on "$1" volume inspect --format '{{.Driver}}' "$2"; }
for host in 1 2; do
  make_docker_host $host
  mount_volumes $host
  start_plugin $host "$volumes"
  start_docker $host
  tar -C "$work/rootfs" -c . | docker_on $host import - shell >/dev/null
done

docker_on 1 volume create --driver chordfs -o size=10M data >/dev/null
run 1 data:/data 'echo rows >/data/table'
is "the volume on the second host" "$(run 2 data:/data 'cat /data/table; df -k --output=size /data | tail -n 1 | tr -d " "')" $'rows\n10240'
step "a volume with a quota, on two hosts"

docker_on 1 volume create --driver chordfs copied >/dev/null
docker_on 1 run --detach --name user "${common[@]}" -v copied:/data shell /bin/sleep 1000 >/dev/null
seq 1000 >"$work/in"
docker_on 1 cp "$work/in" user:/data/in
kill_plugin 1
start_plugin 1 "$volumes"
docker_on 1 cp user:/data/in "$work/out"
fails_saying 'a container on host1.* uses volume copied' docker_on 2 volume rm copied
on_host 2 cmp "$volumes/copied/in" "$work/in"
docker_on 1 rm --force user >/dev/null
docker_on 2 volume rm copied >/dev/null
fails_saying '[Nn]o such volume' driver_of 1 copied
step "after docker cp a volume is in use until its container ends"

for name in kept overwritten; do docker_on 1 volume create --driver chordfs -o uid=999 -o mode=700 $name >/dev/null; done
is "with nocopy" "$(run 1 kept:/filled:nocopy 'stat -c "%u %a" /filled')" '999 700'
is "without nocopy" "$(run 1 overwritten:/filled 'stat -c "%u %a" /filled')" '0 755'
for host in 1 2; do docker_on $host volume prune --force >/dev/null; done
is "the volumes after a prune" "$(docker_on 2 volume ls --quiet | xargs)" 'data kept overwritten'
step "owner and mode need nocopy, and prune leaves the volumes"

compose() {  # compose HOST VOLUME-DEFINITION
  printf '%s\n' "services: {job: {image: shell, network_mode: none, command: /bin/sh -c 'echo $1 >>/site/log'," \
    "  volumes: ['/usr:/usr:ro', 'site:/site']}}" "volumes: {site: {name: site, $2}}" >"$work/compose.yml"
  with_docker "$1" /usr/bin/docker-compose --project-name web --file "$work/compose.yml" run --rm -T job </dev/null
}
if [ -x /usr/bin/docker-compose ] && /usr/bin/docker-compose version --short | contains '^1\.'; then
  compose 1 'driver: chordfs, driver_opts: {size: 10M}'
  fails_saying 'driver_opt' compose 2 'driver: chordfs, driver_opts: {size: 10M}'
  compose 2 'external: true'
  is "what both hosts wrote" "$(chordfs cat /volumes/site/log | xargs)" '1 2'
  step "Compose needs an external volume on the second host"
else
  skip_part "Compose 1.29 is not installed"
fi

# No engine has asked for this volume when the ring stops.
chordfs mkdir /volumes/unseen
chordfs put "$work/out" /volumes/unseen/table >/dev/null
for host in 1 2; do
  wait_until "host $host notes the new volume" 60 compgen -G "$work/notes$host/volumes-*/unseen" >/dev/null
done
kill_node a
for host in 1 2; do
  docker_on $host create --name job "${common[@]}" -v data:/data -v unseen:/unseen shell /bin/cat /data/table /unseen/table >/dev/null
done
restart_node a
for host in 1 2; do
  wait_until "the ring is back on host $host" 120 on_host $host touch -c "$volumes/data/table" 2>/dev/null
  is "what the container of host $host reads" "$(docker_on $host start --attach job)" "$(echo rows; cat "$work/out")"
  docker_on $host rm job >/dev/null
done
step "containers that were created during an outage have the ring's volumes"

for host in 1 2; do
  docker_on $host run --detach --name writer "${common[@]}" -v data:/data shell /bin/sh -ec \
    "until [ -e /go ]; do sleep 0.2; done; echo waited >/data/host$host; sync /data/host$host" >/dev/null
done
docker_on 2 create --name late "${common[@]}" -v overwritten:/data shell /bin/true >/dev/null
writers=$(for host in 1 2; do docker_on $host inspect --format '{{.State.Pid}}' writer; done)
kill_node a
sleep 5  # The mounts' leases end.
for pid in $writers; do touch "/proc/$pid/root/go"; done
docker_on 2 start late >"$work/log/start" 2>&1 &
requests=($!)
docker_on 2 volume create --driver chordfs unwanted >"$work/log/create" 2>&1 &
requests+=($!)
docker_on 2 volume rm kept >"$work/log/rm" 2>&1 || true
wait "${requests[@]}" || true
has_failed() { docker_on 1 logs writer 2>&1 | contains -e 'Input/output error' -e 'I/O error'; }
wait_until "the write on host 1 fails" 300 has_failed
sleep 10
restart_node a
is "the writer on host 2" "$(docker_on 2 wait writer) $(chordfs cat /volumes/data/host2)" '0 waited'
for host in 1 2; do docker_on $host rm --force writer >/dev/null; done
step "with the manual's options a container waits through an outage that gives another one an error"

on_host 2 test -d "$volumes/kept" || fail "a removal that failed in the outage has acted later"
on_host 2 test ! -e "$volumes/unwanted" || fail "a creation that failed in the outage has acted later"
docker_on 2 rm late >/dev/null
docker_on 2 volume rm overwritten >/dev/null
for request in create rm start; do
  grep -q 'the ring does not answer' "$work/log/$request" || fail "$request: $(cat "$work/log/$request")"
done
step "requests that failed in the outage have created and removed no volume, and left none in use"

stop_docker 1
kill_plugin 1
wait_until "umount on host 1" 60 unmounted_on 1
start_plugin 1 "$volumes"
start_docker 1
fails_saying 'not on a ChordFS mount' run 1 data:/data true
fails_saying 'not on a ChordFS mount' docker_on 1 volume create --driver chordfs another
fails_saying 'not on a ChordFS mount' docker_on 1 create "${common[@]}" --volume-driver chordfs -v another:/data shell /bin/true
for name in scratch copied; do
  run 1 $name:/data true
  is "the driver of $name, which the ring does not have" "$(driver_of 1 $name)" local
done
mount_volumes 1
is "the volume once it is mounted" "$(run 1 data:/data 'cat /data/table')" rows
step "a host that starts without the mount gives no container an empty volume, and local volumes work"

stop_engines
for host in 1 2; do
  kill_plugin $host
  wait_until "umount on host $host" 60 unmounted_on $host
done
finish
