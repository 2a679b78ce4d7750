#!/usr/bin/env bash
# The chart alone runs a ring on three of four workers, while a pod on the other one writes and syncs.
# shellcheck source=tests/kubernetes/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster_lib.sh"

start_cluster 4
for number in 1 2 3 4; do kubectl label node host$number topology.kubernetes.io/zone=zone$number >/dev/null; done
kubectl label node host1 role=client >/dev/null
step "Kubernetes runs"

# Few arcs keep four nodes and four kubelets within two processors.
values=("${without_sidecars[@]}" --set 'storage.directory=/srv/chordfs,storage.options={--arcs=16},storage.resources=null'
  --set 'controller.nodeSelector.role=client,workers.nodeSelector.role=client')
# shellcheck disable=SC2120  # fails_saying passes arguments.
install_chart() { helm install chordfs "$chart" --set 'storage.workers={host2,host3,host4}' "${values[@]}" "$@" >/dev/null; }
upgrade_chart() { helm upgrade chordfs "$chart" --reuse-values "$@" >/dev/null; }
is_gone() { sleep 1; [ -z "$(kubectl get "$@" -o name)" ]; }
uninstall_chart() {
  wait_until "the unused mount ends" 300 has_no_mounts
  helm uninstall chordfs >/dev/null
  wait_until "the chart's pods and volumes are gone" 600 is_gone pod,pvc,pv -l app.kubernetes.io/name=chordfs
}
in_storage() { kubectl exec "chordfs-storage-$1" -- chordfs "${@:2}"; }
ring_of() { in_storage "$1" status --json | field "j['ring']"; }
zones() { in_storage 0 status --json | field "' '.join(sorted(node['zone'] for node in j['nodes']))"; }
are_ready() {  # are_ready COUNT
  sleep 1
  [ "$(kubectl get pod -l app.kubernetes.io/component=storage -o json | field "sum(
    'deletionTimestamp' not in pod['metadata'] and ('Ready', 'True') in [(c['type'], c['status']) for c in pod['status'].get('conditions', [])]
    for pod in j['items'])")" = "$1" ]
}
wait_for_ring() { wait_until "the storage pods are ready" 600 are_ready "${1-3}"; }
has_logged() { sleep 1; kubectl logs "chordfs-storage-$1" 2>&1 | contains "$2"; }
wait_for_log() { wait_until "storage pod $1 logs: $2" 600 has_logged "$@"; }
has_no_node() { [ ! -e "$cluster/disk$1/chordfs/data" ] || fail "worker $1 has started a node"; }
read_files() {
  # shellcheck disable=SC2016
  pod reader shared 1000 'cd /data; for n in $(cat log); do cat file$n; done | busybox md5sum'
  wait_for_phase reader Succeeded
  is "the files $1" "$(kubectl logs reader)" "$(for n in $(seq "$lines"); do seq "$n" $((n + 9999)); done | md5sum)"
  kubectl delete pod reader >/dev/null
  is "the ring $1" "$(ring_of 0)" "$ring"
}

while IFS='|' read -r why wrong; do fails_saying "$why" install_chart --set "$wrong"; done <<'END'
has no worker host9|storage.workers={host2,host9}
host2 stands twice|storage.workers={host2,host2}
must have no port|storage.workers={host2=10.9.2.2:7000}
either storage.workers or via|via=node1
storage/directory|storage.directory=srv
belongs to the system|storage.directory=/
overlap|storage.moreDirectories={/srv/chordfs/more}
has a wrong value|storage.options={--arcs=100}
has a wrong value|storage.options={--memory=128M}
one of these names|storage.options={--new-ring}
wrokers|storage.wrokers=host2
Prometheus operator|monitoring.enabled=true
END
mkdir -p "$work/parent/charts"
cp -r "$chart" "$work/parent/charts/chordfs"
echo '{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{name: chordfs, condition: chordfs.enabled}]}' >"$work/parent/Chart.yaml"
helm install parent "$work/parent" --dry-run=server --set chordfs.enabled=true,chordfs.storage.workers=host2 |
  contains 'kind: StatefulSet' || fail "the chart does not work as a subchart"
step "wrong values fail with their reason"

kubectl cordon host4 >/dev/null
install_chart
for number in 0 1; do wait_for_log $number 'waiting for the pods of host4,'; done
for number in 2 3; do has_no_node $number; done
kubectl uncordon host4 >/dev/null
wait_for_ring
ring=$(ring_of 0)
is "the zones" "$(zones)" "zone2 zone3 zone4"
step "three pods found one ring, once all have seen their disks"

wait_until "the controller has its key" 300 quietly controller ListSnapshots '{}'
owner=${owner%\}}', "csi.storage.k8s.io/pvc/name": "shared", "csi.storage.k8s.io/pvc/namespace": "default"}'
create '"name": "pvc-1"' >/dev/null
bind_volumes() { in_storage 0 csi manifests /k8s | kubectl apply -f - >/dev/null; }
bind_volumes
# shellcheck disable=SC2016
pod writer shared 1000 'cd /data; n=0; until [ -e stop ]; do let ++n; busybox seq $n $((n + 9999)) >file$n; echo $n >>log;
        sync file$n log; sleep 0.2; done; echo $n'
wait_for_phase writer Running
pgrep --ns "$worker" --nslist pid -af chordfs-mount | contains 'zone=zone1' || fail "the mount lacks its worker's zone"
lines_written() { in_pod writer 'cat /data/log' | wc -l; }
has_written() { has_reached writer Running && [ "$(lines_written)" -gt "$1" ]; }
writer_goes_on() {
  wait_for_ring "${2-3}"
  wait_until "the writer goes on" 300 has_written "$(lines_written)"
  step "the writer goes on: $1"
}
for number in 0 1 2; do
  kubectl delete pod chordfs-storage-$number >/dev/null
  writer_goes_on "storage pod $number deleted"
done

evict() {
  echo "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"chordfs-storage-$1\"}}" |
    kubectl create --raw "/api/v1/namespaces/default/pods/chordfs-storage-$1/eviction" -f -
}
kubectl drain host3 --ignore-daemonsets >/dev/null
fails_saying 'disruption budget' evict 0
wait_until "the two healthy pods are ready" 300 are_ready 2
fails_saying 'cannot spare one' upgrade_chart --set "image=$driver_image-next"
kubectl uncordon host3 >/dev/null
writer_goes_on "one worker drained, and no second one"

lose_disk() {
  pkill --signal KILL --ns "${workers[$1]}" --nslist net -x chordfs-node || true
  mv "$cluster/disk$1/chordfs" "$(mktemp -d -p "$cluster")"
}
lose_disk 2
kubectl delete pod chordfs-storage-0 >/dev/null
writer_goes_on "the first pod's disk lost"
is "the ring of the empty disk" "$(ring_of 0)" "$ring"

for kind in ServiceMonitor PrometheusRule; do
  kubectl apply -f - >/dev/null <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ${kind,,}s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: $kind, plural: ${kind,,}s}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
done
import_next_image
wait_for_ring
fails_saying 'host4 still serves' upgrade_chart --set 'storage.workers={host2,host3}'
fails_saying 'must stay /srv/chordfs' upgrade_chart --set storage.directory=/srv/other
fails_saying 'host2 must stay at position 0' upgrade_chart --set 'storage.workers={host3,host2,host4}'
upgrade_chart --set "image=$driver_image-next,monitoring.enabled=true"
is_rolled_out() {
  local running
  running=$(for number in 2 3 4; do pgrep --ns "${workers[number]}" --nslist net -x chordfs-node || true; done | wc -l)
  [ "$running" -ge 2 ] || fail "the upgrade has stopped two nodes at once"
  quietly kubectl rollout status statefulset/chordfs-storage --timeout 1s
}
wait_until "the storage pods are upgraded" 900 is_rolled_out
in_storage 0 upgrade >/dev/null
writer_goes_on "chart upgraded"
is "the alerts" "$(kubectl get prometheusrule chordfs -o json | field "len(j['spec']['groups'][0]['rules'])")" \
  "$(grep -c 'alert:' "$chart/files/alerts.yml")"
port=$(kubectl get servicemonitor chordfs -o 'jsonpath={.spec.endpoints[0].port}')
kubectl get --raw "/api/v1/namespaces/default/services/chordfs-storage:$port/proxy/metrics" | contains '^chordfs_build_info' ||
  fail "the ServiceMonitor's port has no metrics"

upgrade_chart --set image=localhost/missing:1
lacks_image() { sleep 1; kubectl get pod chordfs-storage-2 2>&1 | contains ErrImageNeverPull; }
wait_until "the rollout stops at its first pod" 300 lacks_image
wait_for_ring 2
helm rollback chordfs >/dev/null
kubectl delete pod chordfs-storage-2 --wait=false --ignore-not-found >/dev/null
writer_goes_on "an upgrade to a missing image undone"

upgrade_chart --set 'storage.workers={host2,host3,host4,host1}'
writer_goes_on "a worker added" 4
in_storage 0 leave 10.9.3.2:6000 >/dev/null
wait_for_log 1 'has left its ring'
wait_for_ring
fails_saying 'one worker at a time' upgrade_chart --set 'storage.workers={host2}'
upgrade_chart --set 'storage.workers={host2,host1,host4}'
kubectl delete --wait=false pvc/data-chordfs-storage-1 pod/chordfs-storage-1 >/dev/null
writer_goes_on "a worker removed from the middle"
is "the nodes" "$(zones)" "zone1 zone2 zone4"

kill -s KILL "${workers[4]}"
unset 'workers[4]'
step "a worker dies"
wait_until "only the dead worker's pod still counts as ready" 300 are_ready 1
fails_saying 'disruption budget' evict 0
step "the others cannot be drained"
lose_disk 3
kubectl delete node host4 >/dev/null
wait_until "the dead worker's pod is no longer ready" 300 are_ready 2
upgrade_chart --set 'storage.workers={host2,host1,host3}'
kubectl delete --wait=false pvc/data-chordfs-storage-2 pod/chordfs-storage-2 --ignore-not-found >/dev/null
writer_goes_on "a dead worker replaced"

in_pod writer ': >/data/stop'
wait_for_phase writer Succeeded
lines=$(kubectl logs writer)
kubectl delete pod writer >/dev/null
values+=(--set 'storage.workers={host2,host1,host3}')
uninstall_chart
install_chart
wait_for_ring
read_files "after another installation"
step "the files outlast the release"

uninstall_chart
kubectl delete secret/chordfs-{storage,controller,node} pvc/shared pv/pvc-1 >/dev/null
lose_disk 2
kubectl cordon host1 host3 >/dev/null
install_chart
wait_for_log 0 'waiting for the pods of host1, host3,'
has_no_node 2
kubectl uncordon host1 host3 >/dev/null
wait_for_ring
bind_volumes
read_files "without the Secrets, the claim and the first disk"
step "a first pod with an empty disk founds no second ring, even without the Secrets"

in_storage 0 verify
no_verify "the ring was verified in its pod"
uninstall_chart
kubectl delete secret chordfs-{storage,controller,node} >/dev/null
on_each_worker on_worker rm -r /srv/chordfs /var/lib/chordfs-storage-notes
install_chart
wait_for_ring
[ "$(ring_of 0)" != "$ring" ] || fail "the old ring is back"
step "a new ring starts afresh"
uninstall_chart
finish_cluster
