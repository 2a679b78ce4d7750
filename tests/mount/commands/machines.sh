#!/usr/bin/env bash
# The life of the Debian package on machines with systemd, by the commands of its manual: three are set up, mount by fstab,
# boot again and are upgraded; files are backed up and restored; a slow disk is found, a disk and a machine are replaced,
# the package purged.
# shellcheck source=tests/mount/lib/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lib.sh"
isolated || skip "only root can make machines"
# shellcheck source=tests/mount/lib/containers.sh
. "$here/lib/containers.sh"

says() {  # says PATTERN N COMMAND...
  on "${@:2}" >"$work/log/mount-said.log" 2>&1 || true
  grep -qE "$1" "$work/log/mount-said.log"
}
must() { on "$@" >"$work/log/out" 2>&1 || fail "machine $*: $(cat "$work/log/out")"; }
install_package() { must "$1" dpkg -i /root/chordfs.deb; }
new_machine() {
  make_machine "$1"
  cp "$work"/package/chordfs*.deb "$work/machines/$1/root/root/chordfs.deb"
  boot "$1" || { [ "$1" -ne 1 ] || skip "systemd-nspawn does not run here: $(cat "$work"/log/node-machine1.*)"; fail "machine $1 does not boot"; }
  install_package "$1"
  must "$1" sed -i 's/^#evict-after = .*/evict-after = 15/' /etc/chordfs/node.toml
}
add_machine() {
  local invitation
  new_machine "$1"
  invitation=$(on 1 chordfs invite node 2>&1 | grep '^chordfs setup ') || fail "chordfs invite node prints no setup line"
  must "$1" sh -c "$invitation"
}
node_of() { on "$1" systemctl show --value -p MainPID chordfs-node; }
any_may_be_lost() { wait_until "all copies are there" 300 says 'you can lose any 1 node' 1 chordfs status --wait; }

cpack --config "$bin/../CPackConfig.cmake" -B "$work/package" >"$work/log/package" || fail "$(tail -n 5 "$work/log/package")"
new_machine 1
must 1 chordfs setup
before=$(node_of 1)
install_package 1
[ "$(node_of 1)" = "$before" ] || fail "an upgrade has restarted the only node"
grep -q 'runs on with the old program' "$work/log/out" || fail "the upgrade says: $(cat "$work/log/out")"
add_machine 2
add_machine 3
any_may_be_lost
must 2 chordfs setup
says '"invites":\[\]' 1 chordfs keys --json || fail "setup has left a token open"
step "three machines, with three commands each; an upgrade leaves a node alone that would be missed"

echo "$(address 1):6000,$(address 2):6000 /mnt fuse.chordfs _netdev,nofail,wait=600,x-systemd.mount-timeout=0 0 0" >"$work/machines/1/root/etc/fstab"
must 1 sh -c 'systemctl daemon-reload && systemctl start mnt.mount'
wait_until "the mount logs to the journal" 60 says 'serving /mnt' 1 journalctl -t chordfs-mount
# With one other node left, the mount needs that of its own machine to the last.
power_off 3
must 1 sh -c 'mkdir /mnt/kept && cp /usr/bin/chordfs /mnt/kept/'
power_off 1
grep -aoE 'Unmounted mnt.mount|Stopping chordfs-node' "$work/log/node-machine1.1.log" | head -n 1 | contains Unmounted ||
  fail "the node was stopped before the mount"
power_off 2
boot 1
wait_until "the mount waits for the ring" 120 says '^activating' 1 systemctl is-active mnt.mount
wait_until "the first machine misses the others" 120 says 'has not answered' 1 journalctl -b -u chordfs-node
boot 2
boot 3
wait_until "the mount is there" 300 says '^active' 1 systemctl is-active mnt.mount
any_may_be_lost
must 1 cmp /usr/bin/chordfs /mnt/kept/chordfs
step "mounts go before the node at shutdown, and wait for the ring at boot"

before=$(node_of 1)
must 1 sh -ec 'echo "PRUNEFS=\"nfs\"" >/etc/updatedb.conf; mkdir /mnt/volumes /var/lib/chordfs-volumes'
echo "$(address 1),$(address 2):/volumes /var/lib/chordfs-volumes chordfs _netdev,nofail 0 0" >>"$work/machines/1/root/etc/fstab"
must 1 sh -ec 'systemctl daemon-reload; systemctl enable --now chordfs-volume-plugin; test -S /run/docker/plugins/chordfs.sock'
plugin=$(on 1 systemctl show --value -p MainPID chordfs-volume-plugin)
# Unlike status, can-stop counts nodes in maintenance as stopped.
wait_until "the other nodes are out of maintenance" 120 says 'can stop' 1 chordfs can-stop
must 1 sh -ec 'exec 3>/mnt/kept/open; printf "before " >&3; dpkg -i /root/chordfs.deb; echo after >&3'
[ "$(node_of 1)" != "$before" ] || fail "an upgrade has not restarted the node: $(cat "$work/log/out")"
says '^before after$' 1 cat /mnt/kept/open || fail "a file that was open during the upgrade"
for keeper in $(on 1 pgrep -x chordfs-keeper); do must 1 test "/proc/$keeper/exe" -ef /usr/bin/chordfs-mount; done
must 1 systemctl is-active chordfs-volume-plugin
[ "$(on 1 systemctl show --value -p MainPID chordfs-volume-plugin)" != "$plugin" ] || fail "an upgrade has not restarted the plugin"
says '^PRUNEFS="fuse.chordfs nfs"$' 1 cat /etc/updatedb.conf || fail "updatedb would walk the mounts"
any_may_be_lost
must 2 systemctl kill -s KILL chordfs-node
wait_until "systemd starts a killed node again" 120 says 'NRestarts=1' 2 systemctl show -p NRestarts chordfs-node
any_may_be_lost
step "an upgrade restarts the node and replaces the mount's program under an open file; a killed node comes back"

# Prints the first block of commands below a heading of the installed manual.
manual() {  # manual PAGE HEADING
  on 1 cat "/usr/share/doc/chordfs/manual/${1}".md | awk -v heading="## $2" '$0 == heading { below = 1 } below && /^```/ { if (++fences == 2) exit; next } fences' |
    sed "s#/mnt/dht#/mnt#g; s#10\.0\.0\.8#$(address 2)#; s#/srv/chordfs#/var/lib/chordfs-node#" | grep .
}
must 1 sh -ec 'mkdir -p /var/backups /mnt/projects/maps; cp /usr/bin/chordfs /mnt/projects/maps/; chown 7:8 /mnt/projects/maps'
must 1 sh -ec "$(manual recover 'Back up')"
must 1 rm -r /mnt/projects
must 1 sh -ec "$(manual recover Restore)"
must 1 cmp /usr/bin/chordfs /mnt/projects/maps/chordfs
says '^7:8$' 1 stat -c %u:%g /mnt/projects/maps || fail "the owner was not restored"
step "a directory is backed up and restored by the manual's commands"

# The first machine has founded the ring, so its configuration names no peer.
must 1 sh -ec 'systemctl stop chordfs-node; rm -r /var/lib/chordfs-node/data'
must 1 sh -ec "$(manual operate 'Replace a disk')"
grep -q 'you can lose any 1 node' "$work/log/out" || fail "after the replacement of a disk: $(cat "$work/log/out")"
must 1 chordfs status
must 1 chordfs verify
step "a dead disk is replaced by the manual's commands"

must 2 sh -ec 'mkdir /srv/disk-1; echo "none /srv/disk-1 tmpfs nofail,size=1g 0 0" >>/etc/fstab; systemctl daemon-reload; mount /srv/disk-1'
must 2 chordfs setup --data /var/lib/chordfs-node/data --data /srv/disk-1/data
says 'srv-disk' 2 systemctl show -p After chordfs-node || fail "the unit does not wait for its disk"
must 2 systemctl stop chordfs-node
wait_until "a clean stop is a maintenance" 60 says 'in maintenance for another' 1 chordfs status
must 2 systemctl start chordfs-node
any_may_be_lost
step "the unit waits for its disks, and its stop holds off repair"

# shellcheck disable=SC2016
must 3 sh -c 'strace -qf -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_enter=100ms -p "$0" >/dev/null 2>&1 &' "$(node_of 3)"
is_named() {
  must 1 dd if=/dev/zero of=/mnt/kept/synced bs=1k count=50 oflag=sync
  says "node $(address 3):6000 has a slow disk" 1 journalctl -b -u chordfs-node
}
wait_until "the log names the slow disk" 300 is_named
wait_until "the doctor names it" 60 says "$(address 3):6000: its disk takes" 2 chordfs doctor
step "$(grep -A 1 'its disk takes' "$work/log/mount-said.log" | tr -s ' \n' ' ')"

pull_plug 3
wait_until "status names the lost machine" 120 says "$(address 3):6000 +down" 1 chordfs status
must_fail "status of a ring that lacks copies" on 1 chordfs status
add_machine 4
any_may_be_lost
wait_until "status says what is left to do" 60 says "chordfs forget $(address 3):6000" 1 chordfs status
must 1 chordfs forget "$(address 3):6000"
must 4 sh -c "mount -t fuse.chordfs $(address 4):6000 /mnt && cmp /usr/bin/chordfs /mnt/kept/chordfs && umount /mnt"
step "a lost machine is replaced"
lost=$(on 1 chordfs keys --json | field 'j["members"][5]["name"].split("@")[-1]')
must 1 chordfs revoke "$lost"
is "the keys of a machine" "$(grep -c 'is revoked: within' "$work/log/out")" 2

at_primary=(env CHORDFS_KEYS=/root/primary-keys CHORDFS_VIA=127.0.0.1:6100)
must 4 systemd-run --unit primary --service-type notify "${at_primary[@]}" \
  chordfs-node 6100 --listen 127.0.0.1 --arcs 4 --data /root/primary
must 4 "${at_primary[@]}" sh -ec 'chordfs mkdir /remote; chordfs put /etc/passwd /remote'
must 4 sh -c "$(on 4 "${at_primary[@]}" chordfs invite mirror /remote 2>/dev/null)"
wait_until "the service has made the first copy" 120 says '^root:' 1 cat /mnt/remote/.snapshots/latest/passwd
must 4 systemctl stop primary
step "two commands start a mirror and its service"

must 4 dpkg --purge chordfs
must_fail "a node after the package was purged" on 4 pgrep -x chordfs-node
must 4 test ! -e /etc/chordfs -a -d /var/lib/chordfs-node/data
[ -z "$(on 4 find /etc/systemd -name 'chordfs*')" ] || fail "the unit is still enabled"
step "purged: the node is gone, and its data is not"
for machine in 1 2 4; do power_off $machine; done
finish
