#!/usr/bin/env bash
# Nomad runs the controller from its image in Docker, and makes the controller's calls itself.
# shellcheck source=tests/kubernetes/images_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/images_lib.sh"

start_outside_ring
make_docker_host 1
on_host 1 mount --make-rshared /
start_docker 1
docker_on 1 load --quiet --input "$work/driver.tar" >/dev/null
mkdir key
chordfs csi secrets /k8s >secrets.json
field "[*j['items'][0]['stringData'].values()][0]" <secrets.json |
  install -m 400 -o $host_root /dev/stdin "key/$(field "[*j['items'][0]['stringData']][0]" <secrets.json)"

# As root Nomad would set up cgroups. The list of fingerprints leaves out those that probe for clouds, Consul and Vault.
nomad() { with_docker 1 unshare --wd "$work" --map-user 1000 --map-group 1000 $orchestrators/nomad "$@"; }
cat >agent.hcl <<END
data_dir = "/run/nomad"
bind_addr = "127.0.0.1"
disable_update_check = true
advertise {
  http = "127.0.0.1"
  rpc = "127.0.0.1"
  serf = "127.0.0.1"
}
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
server {
  enabled = true
  bootstrap_expect = 1
}
client {
  enabled = true
  cpu_total_compute = 2000
  options = {
    "fingerprint.allowlist" = "arch,cpu,host,memory,network,nomad,signal,storage"
    "driver.allowlist" = "docker"
  }
}
plugin "docker" {
  config {
    endpoint = "unix:///run/engine.sock"
    volumes { enabled = true }
  }
}
END
cat >controller.hcl <<END
job "chordfs" {
  group "controller" {
    task "controller" {
      driver = "docker"
      config {
        image = "$driver_image"
        network_mode = "host"
        volumes = ["$work/key:/key:ro"]
        args = ["chordfs-csi", "controller", "--socket", "/csi/csi.sock", "--via", "$CHORDFS_VIA", "--directory", "/k8s"]
      }
      env { CHORDFS_KEYS = "/key" }
      csi_plugin {
        id = "chordfs"
        type = "controller"
        health_timeout = "5m"
      }
    }
  }
}
END
new_log mount-nomad
nomad agent -config "$work/agent.hcl" >"$log" 2>&1 </dev/null &
nomad_says() { sleep 1; nomad "${@:2}" 2>&1 | contains -E "$1"; }
wait_until "Nomad is ready" 300 nomad_says ' ready$' node status
nomad job run -detach controller.hcl >/dev/null
wait_until "the controller is healthy" 300 nomad_says 'Controllers Healthy += 1' plugin status -type csi chordfs
step "Nomad runs the controller"

create() {  # create NAME SIZE [SETTING]
  nomad volume create - <<END
id = "$1"
name = "$1"
type = "csi"
plugin_id = "chordfs"
capacity_min = "$2"
capacity_max = "$2"
capability {
  access_mode = "multi-node-multi-writer"
  attachment_mode = "file-system"
}
${3-}
END
}
size_of() { chordfs quota ls "/k8s/$1" --json | field "j['quotas'][0]['bytes_max'] >> 20"; }
volumes=$(at m)/k8s
create data 32MiB 'secrets { password = "never-logged" }'
is "the volume's size" "$(size_of data)" 32
adorned_tree "$volumes/data/tree"
create data 64MiB
is "the size after an expansion" "$(size_of data)" 64
fails_saying "unknown volume option 'colour'" create wrong 1MiB 'parameters { colour = "red" }'

id=$(nomad volume status -type csi -json data | field "j['ExternalID']")
nomad volume snapshot create data nightly
nomad_says "$id/.snapshots/nightly" volume snapshot list -plugin chordfs -verbose || fail "Nomad does not list the snapshot"
create cloned 48MiB "clone_id = \"$id\""
same_tree "$volumes/data" "$volumes/cloned"
same_adornments "$volumes/data" "$volumes/cloned"
nomad volume delete data
create restored 48MiB "snapshot_id = \"$id/.snapshots/nightly\""
same_tree "$volumes/cloned" "$volumes/restored"
step "a volume is created, expanded, cloned, deleted, and restored from its snapshot"

nomad volume snapshot delete chordfs "$id/.snapshots/nightly"
for name in cloned restored; do nomad volume delete $name; done
is_clean() { [ -z "$(find "$volumes" -mindepth 2 -maxdepth 2 -not -path "$volumes/.csi-rings/*")$(ls "$volumes")" ]; }
wait_until "nothing is left" 120 is_clean
docker_on 1 logs "$(docker_on 1 ps --quiet)" >"$work/log/controller" 2>&1
grep -q CreateVolume "$work/log/controller" || fail "the controller has logged no call"
must_fail "finding a secret in the log" grep never-logged "$work/log/controller"
nomad job stop -purge -detach chordfs >/dev/null
has_no_containers() { [ -z "$(docker_on 1 ps --all --quiet)" ]; }
wait_until "the controller ends" 120 has_no_containers
for pid in $(marked "$work"); do
  [ "$(readlink "/proc/$pid/exe")" != $orchestrators/nomad ] || kill -s KILL "$pid" || true
done
stop_docker 1
end_hosts
finish
