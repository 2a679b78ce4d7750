#!/usr/bin/env bash
# Helm installs the chart for a ring outside the cluster, and a real kubelet runs pods on its volumes.
# shellcheck source=tests/kubernetes/cluster_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster_lib.sh"

manifests=$root/packaging/kubernetes/chordfs.yaml
run_python descriptor.py $orchestrators/kubelet
start_outside_ring
start_cluster 1
# On a busy machine a restart may take longer than a silent mount keeps its locks by default.
chordfs timeouts --lock 5min >/dev/null
step "Kubernetes runs"

same "$manifests" <(as_client "$root/packaging/kubernetes/render.sh") "chordfs.yaml is not what render.sh prints"
sed 's/RING_NODES/node1,node2/' "$manifests" | kubectl apply --dry-run=server -f - >/dev/null
helm template "$chart" --set via=a --api-versions snapshot.storage.k8s.io/v1 | contains 'name: snapshotter' || fail "no snapshotter"
fails_saying "name the ring's nodes" helm install chordfs "$chart"
helm template "$chart" --set via=a,storage=null,monitoring=null,snapshotClass=null --api-versions snapshot.storage.k8s.io/v1 |
  contains 'kind: VolumeSnapshotClass' || fail "the values of version 0.4 do not suffice, as --reuse-values needs"
restart_three_pods() {  # restart_three_pods READY WORKERS renders an upgrade, with a value in place of the installed StatefulSet.
  helm template "$work/chart-copy" --kube-version 1.34.0 --set "storage.workers={$2}" --set storage.directory=/data \
    --set storage.port=6000 --set-json 'installed={"spec": {"replicas": 3}, "status": {"readyReplicas": '"$1"'},
      "metadata": {"annotations": {"chordfs-directory": "/data", "chordfs-port": "6000"}}}' >/dev/null
}
cp -r "$chart" "$work/chart-copy"
rm "$work/chart-copy/values.schema.json"
sed -i 's/with lookup .* "StatefulSet" .* }}/with .root.Values.installed }}/' "$work/chart-copy/templates/_checks.tpl"
restart_three_pods 2 a,b
fails_saying 'cannot spare one' restart_three_pods 1 a,b
fails_saying 'cannot spare one' restart_three_pods 2 a,b,c
fails_saying directroy helm install chordfs "$chart" --set via=a,directroy=/k8s
helm install chordfs "$chart" --set "via={$CHORDFS_VIA}" --set directory=/k8s "${without_sidecars[@]}" >/dev/null

has_event() { sleep 1; kubectl get events --field-selector "involvedObject.name=$1" | contains "$2"; }
waits_saying() {
  wait_until "an event of pod $1 says: $2" 600 has_event "$@"
  has_reached "$1" Pending || fail "pod $1 has started without its volume"
}

mkdir "$(at m)/static"
echo existing >"$(at m)/static/file"
claim static /static
pod static static 1000 'sleep 100000' true
waits_saying static 'has no key'
chordfs csi secrets /k8s | kubectl apply -f - >/dev/null
claim wrong /no/such/path
pod wrong wrong 1000 true
wait_for_phase static Running
is "a static volume's file" "$(in_pod static 'cat /data/file')" existing
fails_saying Read-only in_pod static 'echo >/data/new'
waits_saying wrong '/no/such/path does not exist in the ring'
kubectl delete pod wrong >/dev/null
kubectl patch pvc static --patch '{"spec": {"resources": {"requests": {"storage": "20Gi"}}}}' >/dev/null ||
  fail "the manual's static claim cannot be expanded"
step "the chart is installed; a missing key and a wrong path show as events"

wait_until "the controller has its key" 300 quietly controller ListSnapshots '{}'
volume=$(create '"name": "shared", "capacity_range": {"required_bytes": 8388608}')
claim shared "$volume"
# shellcheck disable=SC2016
pod writer shared 1000 'exec 3>>/data/log; flock 3; n=0; until [ -e /data/stop ]; do let ++n; echo $n >&3; sleep 0.1; done; echo $n'
pod other shared 1001 'sleep 100000'
for name in writer other; do wait_for_phase $name Running; done
df_shows() { [ "$(in_pod other 'df -Pk /data' | awk 'END { print $2 }')" = "$1" ]; }
wait_until "df shows the volume's size" 60 df_shows 8192
wait_until "one pod sees the other's file" 60 quietly in_pod other '[ -s /data/log ]'
# This takes the space all at once, and so none of the writer's.
fails_saying 'quota exceeded' in_pod other 'busybox fallocate -l 12000000 /data/large'
controller ControllerExpandVolume "{\"volume_id\": \"$volume\", \"capacity_range\": {\"required_bytes\": 33554432}}" >/dev/null
wait_until "df shows the new size" 60 df_shows 32768
in_pod other 'dd if=/dev/urandom of=/data/large bs=1M count=12 2>/dev/null'
has_metric() { sleep 1; kubectl get --raw /api/v1/nodes/host1/proxy/metrics | contains "^kubelet_volume_stats_$1{.*\"$2\"} $3\$"; }
wait_until "the kubelet has the volume's statistics" 300 has_metric capacity_bytes shared 3.3554432e+07
step "two users' pods share a volume, which has a limit and grows"

log_file=$(at m)/k8s/shared/log
has_written() { [ "$(wc -l <"$log_file")" -gt "$1" ]; }
holds_mounts() { sleep 1; kubectl logs daemonset/chordfs-node 2>&1 | grep mounter | tail -n 1 | contains 'connected to the mounter'; }
writer_goes_on() {
  wait_until "both driver pods hold the mounts" 600 holds_mounts
  wait_until "the writer goes on" 300 has_written "$(wc -l <"$log_file")"
  must_fail "taking the writer's lock" flock -n "$log_file" true
  step "the writer keeps its file and lock: $1"
}
for components in node mounter node,mounter; do
  kubectl delete pod -l "app.kubernetes.io/component in ($components)" >/dev/null
  writer_goes_on "pods deleted: $components"
done
import_next_image
helm upgrade chordfs "$chart" --reuse-values --set "image=$driver_image-next" >/dev/null
is_upgraded() { cmp -s "/proc/$(pgrep --ns "$worker" --nslist pid -x chordfs-keeper)/exe" "$work/chordfs/bin/chordfs-mount"; }
wait_until "the mount runs the new program" 600 is_upgraded
writer_goes_on "chart upgraded"
touch "$(at m)/k8s/shared/stop"
wait_for_phase writer Succeeded
same "$log_file" <(seq "$(kubectl logs writer)") "the writer's lines"

kubectl rollout status deployment/chordfs-controller >/dev/null
wait_until "only the new controller is left" 300 quietly controller Probe '{}'
snapshot=$(controller CreateSnapshot "{\"name\": \"last\", \"source_volume_id\": \"$volume\"}" | field "j['snapshot']['snapshotId']")
sum=$(md5sum <"$(at m)/k8s/shared/large")
kubectl delete pod writer other >/dev/null
controller DeleteVolume "{\"volume_id\": \"$volume\"}" >/dev/null
claim restored "$(create "\"name\": \"restored\", \"volume_content_source\": {\"snapshot\": {\"snapshot_id\": \"$snapshot\"}}")"

kill_all_nodes
pod restored restored 1001 'busybox md5sum </data/large'
waits_saying restored 'the ring does not answer'
wait_until "the kubelet sees an abnormal volume" 300 has_metric health_status_abnormal static 1
kubectl delete pod static --timeout 10m >/dev/null
step "without the ring no pod starts, and pods can be deleted"
for name in a b c; do launch_node $name; done
wait_for_phase restored Succeeded
is "the restored file" "$(kubectl logs restored)" "$sum"
step "a snapshot of a deleted volume is restored"

kubectl delete pod restored >/dev/null
wait_until "the unused mount ends" 300 has_no_mounts
helm uninstall chordfs >/dev/null
kubectl wait --for delete --timeout 10m pod -l app.kubernetes.io/name=chordfs >/dev/null
finish_cluster
