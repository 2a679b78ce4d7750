# Sourced after lib.sh: machines with systemd as process 1. Each is a container over a copy-on-write view of this machine's
# programs, without its services, on a network that only they have. The test runs in namespaces of its own.
# shellcheck shell=bash disable=SC2154
#
#   make_machine N · boot N · power_off N · pull_plug N      N: 1 to 9; its address is $(address N)
#   on N COMMAND...                                          as root there

declare -A container_pid=() init_pid=()
address() { echo "198.51.100.$1"; }
# The hierarchies in which systemd keeps its units; each machine gets a group below the test's own.
hierarchies() {
  local top
  top=$(findmnt -nfo TARGET -t cgroup2) && echo "$top$(sed -n 's/^0:://p' /proc/self/cgroup)"
  top=$(findmnt -nfo TARGET -t cgroup -O name=systemd) && echo "$top$(sed -n 's/^[0-9]*:name=systemd://p' /proc/self/cgroup)"
  true
}
group=$(basename "$work")

end_machines() {
  local top
  [ ${#init_pid[@]} -eq 0 ] || kill -s KILL "${init_pid[@]}" 2>/dev/null
  [ ${#container_pid[@]} -eq 0 ] || wait "${container_pid[@]}" 2>/dev/null
  for top in $(hierarchies); do find "$top/$group" -depth -type d -delete 2>/dev/null; done
  umount -Rl "$work/machines"
}
at_end=end_machines

mount -t tmpfs run /run
mkdir "$work/machines"
mount -t tmpfs machines "$work/machines"
ip link add switch type bridge || skip "no bridge can be made here"
ip link set switch up

make_machine() {
  local top=$work/machines/$1 part
  mkdir -p "$top"/root/{root,tmp,mnt,var/log,var/tmp,var/cache}
  for part in usr etc var/lib/dpkg; do
    mkdir -p "$top"/{root,upper,work}/$part
    mount -t overlay -o "lowerdir=/$part,upperdir=$top/upper/$part,workdir=$top/work/$part" "machine$1" "$top/root/$part" ||
      skip "no overlay can be mounted here"
  done
  for part in bin sbin lib lib64; do ln -s "usr/$part" "$top/root/$part"; done
  rm -rf "$top"/root/etc/{systemd/system/*,rc?.d,rc.local,hostname,chordfs,dpkg/dpkg.cfg.d/*} "$top/root/var/lib/dpkg/triggers/File"
  : >"$top/root/etc/fstab"
  : >"$top/root/etc/resolv.conf"
  printf '%032x\n' "$1" >"$top/root/etc/machine-id"
  systemctl --quiet --root "$top/root" enable remote-fs.target
  systemctl --quiet --root "$top/root" mask console-getty.service
  ip netns add "machine$1"
  ip link add "port$1" master switch up type veth peer name eth0 netns "machine$1"
  ip -n "machine$1" address add "$(address "$1")/24" dev eth0
  for part in lo eth0; do ip -n "machine$1" link set $part up; done
}

on() { timeout 300 nsenter -t "${init_pid[$1]}" -a env -i PATH=/usr/sbin:/usr/bin HOME=/root "${@:2}"; }

boot() {
  local log top
  new_log "node-machine$1"
  (
    for top in $(hierarchies); do
      mkdir -p "$top/$group/$1.${runs[node-machine$1]}"
      echo 0 >"$top/$group/$1.${runs[node-machine$1]}/cgroup.procs"
    done
    exec systemd-nspawn --quiet --boot --register=no --keep-unit --console=read-only --resolv-conf=off --link-journal=no \
      --machine "machine$1" --directory "$work/machines/$1/root" --network-namespace-path "/run/netns/machine$1" --bind /dev/fuse \
      systemd.journald.forward_to_console=1 systemd.show_status=0
  ) >"$log" 2>&1 </dev/null &
  container_pid[$1]=$!
  is_up() {
    gone "${container_pid[$1]}" ||
      { init_pid[$1]=$(pgrep -x -P "${container_pid[$1]}" systemd) && on "$1" systemctl --quiet is-active basic.target 2>/dev/null; }
  }
  wait_until "machine $1 boots" 120 is_up "$1"
  running "${container_pid[$1]}"
}

end_machine() {
  kill -s "$2" "${init_pid[$1]}"
  wait_until "machine $1 is off" 300 gone "${container_pid[$1]}"
  wait "${container_pid[$1]}" || true
  unset "container_pid[$1]" "init_pid[$1]"
}
power_off() { end_machine "$1" RTMIN+4; }
pull_plug() { end_machine "$1" KILL; }
