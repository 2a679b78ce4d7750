# start_cluster runs Kubernetes. A kubelet that is root changes global sysctls, so each worker is a host
# (../mount/lib/docker_lib.sh) that is a user namespace without privileges, with a PID namespace that ends with the test.
# shellcheck shell=bash
# shellcheck source=tests/kubernetes/images_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/images_lib.sh"

cluster=$work/cluster
# shellcheck disable=SC2034
chart=$root/packaging/kubernetes/chart
api_server=10.96.0.1
# These are the first processes of the workers. Commands run on $worker, which is the one with the control plane.
workers=()
# Of the caller's environment nothing may point to another cluster.
cluster_environment=(env -i PATH="$orchestrators:$docker_home:/usr/sbin:/usr/bin" HOME="$cluster" KUBECONFIG="$cluster/config")
on_worker() { nsenter --target "$worker" "${host_namespaces[@]}" --pid env -C "$cluster" "${cluster_environment[@]}" "$@"; }
as_client() { nsenter --target "$worker" --net "${cluster_environment[@]}" "$@"; }
kubectl() { as_client kubectl "$@"; }
helm() { as_client helm "$@"; }
quietly() { "$@" >/dev/null 2>&1; }
images() { on_worker ctr --namespace k8s.io images "$@"; }
import_image() { images import --snapshotter native "$1" >/dev/null; }
on_each_worker() {
  local worker
  for worker in "${workers[@]}"; do "$@"; done
}

start_service() {
  new_log "mount-$1"
  on_worker "$@" >"$log" 2>&1 </dev/null &
}
stop_cluster() {
  kill -s KILL "${workers[@]}"
  end_hosts
}
finish_cluster() {
  stop_cluster
  for worker in "${workers[@]}"; do wait_until "the cluster has ended" 60 gone "$worker"; done
  finish
}
end_cluster() {
  if [ -z "${finished-}" ]; then
    kubectl --request-timeout 10s get pods,events | tail -n 40
    for worker in "${workers[@]}"; do tail -n 20 "/proc/$worker/root"/var/log/pods/*/*/*.log || true; done
    stop_cluster
  fi >&2
}

find_worker() { workers[$1]=$(pgrep -f "^bash -c .* $cluster/init$1\$" | head -n 1); }
make_worker() {  # make_worker NUMBER gives it the disk $cluster/diskNUMBER at /srv.
  local worker place
  make_host "$1"
  install -d -o $host_root -g $host_root "$cluster/disk$1"
  on_host "$1" unshare --pid --fork --mount --mount-proc bash -c 'while sleep 1000; do :; done' "$cluster/init$1" 2>/dev/null &
  wait_until "the worker has its namespaces" 60 find_worker "$1"
  at_end=end_cluster
  worker=${workers[$1]}
  for place in /run /var/lib /var/log; do on_worker mount -t tmpfs none $place; done
  on_worker mount --bind "disk$1" /srv
  on_worker mount --make-rshared /
}

# This image is the sandbox of every pod, and the workloads' shell.
build_busybox_image() {
  local files=$cluster/busybox applet
  mkdir -p "$files/bin"
  { ldd /bin/busybox; ldd /usr/bin/flock; } | grep -o '/\S*' | xargs -I {} install -D {} "$files{}"
  cp /bin/busybox /usr/bin/flock "$files/bin/"
  for applet in sh sleep cat dd df sync; do ln -s busybox "$files/bin/$applet"; done
  tar -cf "$cluster/layer.tar" -C "$files" .
  echo "{\"architecture\": \"$(dpkg --print-architecture)\", \"os\": \"linux\",
    \"config\": {\"Env\": [\"PATH=/bin\"], \"Cmd\": [\"sleep\", \"100000\"]},
    \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [\"sha256:$(sha256sum <"$cluster/layer.tar" | cut -c -64)\"]}}" >"$cluster/image.json"
  echo '[{"Config": "image.json", "RepoTags": ["localhost/busybox:test"], "Layers": ["layer.tar"]}]' >"$cluster/manifest.json"
  tar -cf "$cluster/busybox.tar" -C "$cluster" layer.tar image.json manifest.json
}

configure_containerd() {
  echo '{"cniVersion": "0.3.1", "name": "lo", "type": "loopback"}' >"$cluster/cni/lo.conf"
  cat >"$cluster/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/busybox:test"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
containerd.snapshotter = "native"
cni.conf_dir = "$cluster/cni"
END
}

start_containerd() {
  start_service containerd --config "$cluster/containerd.toml" --log-level warn
  wait_until "containerd answers" 120 quietly images list
  import_image "$cluster/busybox.tar"
  import_image "$work/driver.tar"
}

start_control_plane() {
  # There is no kube-proxy, so the API server has the address of its Service.
  on_worker ip address add $api_server/32 dev lo
  ip route add $api_server via 10.9.1.2
  on_worker openssl genrsa -out accounts.key 2048
  echo 'test,admin,admin,system:masters' >"$cluster/tokens"
  on_worker sh -c 'umask 077; cat >config' <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://$api_server", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: test}}]
END
  start_service etcd --data-dir /run/etcd --log-level warn
  start_service kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $api_server --secure-port 443 --cert-dir certificates \
    --token-auth-file tokens --authorization-mode RBAC --allow-privileged --endpoint-reconciler-type none \
    --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP --service-account-issuer test \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
  wait_until "the API server answers" 300 quietly kubectl get --raw /readyz
  # No worker is declared dead by itself, however busy the machine is.
  start_service kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0 \
    --root-ca-file certificates/apiserver.crt --flex-volume-plugin-dir /run/flex --pvclaimbinder-sync-period 2s \
    --node-monitor-grace-period 1h
  start_service kube-scheduler --kubeconfig config --leader-elect=false --secure-port 0
}

start_kubelet() {  # start_kubelet NUMBER
  cat >"$cluster/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true, CSIVolumeHealth: true}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
makeIPTablesUtilChains: false
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
volumePluginDir: /run/flex
resolvConf: ""
syncFrequency: 5s
volumeStatsAggPeriod: 5s
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
END
  worker=${workers[$1]} start_service kubelet --config kubelet.yaml --kubeconfig config --node-ip "10.9.$1.2"
  wait_until "worker $1 is ready" 300 quietly kubectl wait --for condition=Ready "node/host$1"
}

start_cluster() {  # start_cluster WORKERS
  local number
  install -d -o $host_root -g $host_root "$cluster" "$cluster/cni"
  build_busybox_image
  configure_containerd
  echo 1 >/proc/sys/net/ipv4/ip_forward
  for number in $(seq "$1"); do make_worker "$number"; done
  worker=${workers[1]}
  on_each_worker start_containerd
  start_control_plane
  for number in $(seq "$1"); do start_kubelet "$number"; done
  wait_until "pods can be created" 300 quietly kubectl get serviceaccount default
}

# The image gets the tag $driver_image-next, and its chordfs-mount differs.
import_next_image() {
  echo 'another version' >>"$work/chordfs/bin/chordfs-mount"
  build_image "$work/next.tar"
  on_each_worker import_image "$work/next.tar"
  on_each_worker images tag "$driver_image" "$driver_image-next" >/dev/null
}

# ---- Volumes and pods, all on the first worker ----

# The sidecars are in no package, so the tests make their calls.
# shellcheck disable=SC2034
without_sidecars=(--set 'imagePullPolicy=Never,sidecars.provisioner=,sidecars.resizer=')
controller() {
  # The socket's own path is too long for an address.
  ln -sfT "/proc/$worker/root"/var/lib/kubelet/pods/*/volumes/*empty-dir/socket/csi.sock controller.sock &&
    run_python driver.py controller.sock "$@"
}
claim() {  # claim NAME ID binds a claim to this volume, by the manual's example.
  sed -n '/^## Static volumes/,/^## /p' "$root/packaging/manual/kubernetes.md" | sed '1,/^```yaml/d; /^```/,$d' |
    sed "s|/projects/maps|$2|; s/maps/$1/" | kubectl apply -f - >/dev/null
}
pod() {  # pod NAME CLAIM USER SCRIPT [READ-ONLY]
  kubectl apply -f - >/dev/null <<END
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec:
  hostNetwork: true
  nodeName: host1
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: $3, runAsGroup: $3, fsGroup: 2000, fsGroupChangePolicy: OnRootMismatch}
  volumes: [{name: data, persistentVolumeClaim: {claimName: $2, readOnly: ${5-false}}}]
  containers:
    - name: main
      image: localhost/busybox:test
      imagePullPolicy: Never
      command: [sh, -ec, '$4']
      volumeMounts: [{name: data, mountPath: /data}]
END
}
in_pod() { kubectl exec "$1" -- sh -ec "$2"; }
has_reached() {
  sleep 1
  phase=$(kubectl get pod "$1" -o 'jsonpath={.status.phase}')
  [ "$phase" != Failed ] || fail "pod $1: $(kubectl logs "$1")"
  [ "$phase" = "$2" ]
}
wait_for_phase() { wait_until "pod $1 is $2" 600 has_reached "$@"; }
access='"volume_capabilities": [{"mount": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}}]'
# The kubelet can apply fsGroup only to what belongs to a user of its namespace.
owner="\"parameters\": {\"uid\": \"$host_root\", \"gid\": \"$host_root\"}"
create() { controller CreateVolume "{$access, $owner, $1}" | field "j['volume']['volumeId']"; }
has_no_mounts() { ! grep -q ' /var/lib/kubelet/.* fuse.chordfs ' "/proc/$worker/mountinfo"; }
