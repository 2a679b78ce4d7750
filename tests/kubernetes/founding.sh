#!/usr/bin/env bash
# The processes of three storage pods found one ring, and never a second one. The API server is a fake; ring.sh has a real one.
# shellcheck source=tests/kubernetes/csi_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/csi_lib.sh"

mount -t tmpfs none /var/run
account=/var/run/secrets/kubernetes.io/serviceaccount
mkdir -p $account
echo default >$account/namespace
printf secret >$account/token
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api -addext subjectAltName=IP:127.0.0.1 \
  -keyout $account/server.key -out $account/ca.crt 2>/dev/null
export KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=443
workers=w1,w2=127.0.0.2,w3 nodes=127.0.0.1,127.0.0.2,127.0.0.3

start_api_server() {
  python3 "$root/tests/kubernetes/api_server.py" $account 2>"$work/log/api" &
  api_server=$!
  background+=("$!")
}
declare -A pod=()
start_pod() {
  local disk=$work/disk$1 own=127.0.0.$1
  local run=(env CHORDFS_TEST="$work" PATH="$bin" CHORDFS_KEYS="$disk/keys" CHORDFS_JOIN_WAIT=30s TMPDIR="$work/tmp$1" chordfs-csi)
  mkdir -p "$disk" "$work/tmp$1" "$work/notes$1"
  new_log "node-$1"
  node_log[$1]=$log
  "${run[@]}" storage --worker "w$1" --workers $workers --via $nodes --host-address "$own" --disk "$disk" \
    --notes "$work/notes$1" -- 6000 --listen "$own" --arcs 4 >>"$log" 2>&1 &
  pod[$1]=$!
  "${run[@]}" secrets --via "$own" --directory /k8s >>"$log" 2>&1 &
  pod[$1]+=" $!"
}
stop_pod() {
  local process
  for process in ${pod[$1]}; do
    gone "$process" || kill "$process"
    wait "$process" || true
  done
}
logs() { wait_until "pod $1 logs: $2" 120 grep -q "$2" "${node_log[$1]}"; }
in_pod() { CHORDFS_KEYS=$work/disk$1/keys chordfs "${@:2}" --via "127.0.0.$1"; }
probes() { CHORDFS_KEYS=$work/disk$1/keys "$bin/chordfs-csi" probe-storage --via "127.0.0.$1"; }
can_spare_one() { in_pod "$1" can-stop --any >/dev/null 2>&1; }
has_keys() { "$bin/chordfs-csi" probe-secrets 2>/dev/null; }
is_ready() { can_spare_one "$1" && probes "$1" && has_keys; }
ring_in() { field "''.join(j['data']).removesuffix('.pem')" <"$account/chordfs-$1.json"; }
has_one_ring() {
  local number secret
  for number in 1 2 3; do
    wait_until "pod $number is ready" 120 is_ready $number
    is "the file through pod $number" "$(in_pod $number cat /kept)" kept
  done
  for secret in storage controller node; do is "the ring of the Secret $secret" "$(ring_in $secret)" "$ring"; done
}

start_pod 1
logs 1 'cannot reach the API server'
start_api_server
start_pod 2
for number in 1 2; do logs $number 'waiting for the pods of w3,'; done
is "data directories before the third pod" "$(find "$work"/disk* -name data)" ''
fails_saying 'chordfs-storage has no key' "$bin/chordfs-csi" probe-secrets
start_pod 3
wait_until "the ring can spare a node" 120 is_ready 1
echo kept | in_pod 1 put - /kept
ring=$(ring_in storage)
has_one_ring
is "the mode of the volumes' directory" "$(in_pod 1 ls -l / | awk '$NF == "k8s/" { print $1 }')" drwxr-xr-x
is "the founders" "$(cat "$work"/log/node-*.log | grep -c 'founds the ring')" 1
is "the zones" "$(in_pod 1 status --json | field "' '.join(node['zone'] for node in j['nodes'])")" 'zone-w1 zone-w2 zone-w3'
step "the last of three empty disks founds the ring"

stop_pod 3
fails_saying 'cannot stop.*127.0.0.3' in_pod 1 can-stop --any
must_fail "the probe of a node that is down" probes 3
pod_is() {  # pod_is STARTED CONTAINERS-READY READY [HOST]
  echo "{\"spec\": {\"nodeName\": \"w3\"}, \"status\": {\"hostIP\": \"${4:-127.0.0.2}\",
    \"containerStatuses\": [{\"name\": \"node\", \"started\": $1}], \"conditions\":
    [{\"type\": \"ContainersReady\", \"status\": \"$2\"}, {\"type\": \"Ready\", \"status\": \"$3\"}]}}" >$account/pod
}
pod_is true True True
fails_saying '127.0.0.1:6000 cannot stop' probes 1
pod_is true False False
fails_saying '127.0.0.1:6000 cannot stop' probes 1
WORKERS=w1,w2,w3=127.0.0.3 wait_until "a silent node is known by the address in the chart's values" 120 probes 1
pod_is true False False 127.0.0.3
wait_until "a healthy pod is ready beside an unready one whose node is silent" 120 probes 1
stop_pod 2
must_fail "the probe of a node that sees no majority" probes 1
start_pod 2
pod_is true True False
wait_until "a healthy pod is ready beside a worker that is known to be dead" 120 probes 1
pod_is false False False
wait_until "a healthy pod is ready beside one that is down" 120 probes 1
rm -r "$work/disk3"
start_pod 3
has_one_ring
step "the founder joins with an empty disk"

for number in 1 2 3; do stop_pod $number; done
rm -r "$work/disk1" $account/*.json
start_pod 1
logs 1 'waiting for the pods of w2, w3,'
for number in 2 3; do start_pod $number; done
has_one_ring
step "without the Secrets, the other disks bring the ring back"

kill "$api_server"
wait "$api_server" || true
stop_pod 2
start_pod 2
wait_until "the node is back" 120 can_spare_one 2
is "the zone without the API server" "$(in_pod 1 status --json | field "j['nodes'][1]['zone']")" zone-w2
start_api_server
step "a member needs no API server"

stop_pod 2
mv "$work/disk2/keys/$ring.pem" "$work/disk2/keys/$(tr 0-9a-f 1-9a-f0 <<<"$ring").pem"
wait_until "the API server answers" 60 has_keys
start_pod 2
logs 2 "but the cluster's keys are of ring $ring"
stop_pod 2
mv "$work/disk2/keys/"*.pem "$work/disk2/keys/$ring.pem"
start_pod 2
has_one_ring
step "a disk of another ring is refused"

stop_pod 2
mv "$work/disk2" "$work/real2"
mount --bind --mkdir "$work/real2" "$work/disk2"
start_pod 2
has_one_ring
stop_pod 2
umount "$work/disk2"
start_pod 2
logs 2 'mount its disk'
stop_pod 2
mount --bind "$work/real2" "$work/disk2"
start_pod 2
has_one_ring
step "a disk that is not mounted is not replaced by the system's"

in_pod 1 verify >/dev/null
in_pod 1 leave 127.0.0.3:6000 --force >/dev/null
stop_pod 3
start_pod 3
logs 3 'has left its ring'
step "a node that has left stays out"

for number in 1 2 3; do stop_pod $number; done
rm -r "$work"/{disk,notes}1 $account/*.json
workers=w1 nodes=127.0.0.1
start_pod 1
wait_until "the Secrets have keys of the new ring" 120 has_keys
echo alone | in_pod 1 put - /file
stop_pod 1
start_pod 1
logs 1 serving
is "the file of a single worker" "$(in_pod 1 cat /file)" alone
step "one worker starts afresh, and restarts"
stop_pod 1
umount "$work/disk2"
kill "$api_server"
no_verify "the ring was verified through a pod"
finish
