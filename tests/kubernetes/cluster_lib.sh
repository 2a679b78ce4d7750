# start_cluster runs Kubernetes with one worker. A kubelet that is root changes global sysctls, so all of it runs on a host
# (../mount/lib/docker_lib.sh) that is a user namespace without privileges, and in a PID namespace that ends with the test.
# shellcheck shell=bash
# shellcheck source=tests/kubernetes/images_lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/images_lib.sh"

cluster=$work/cluster
# Of the caller's environment nothing may point to another cluster.
cluster_environment=(env -i PATH="$orchestrators:$docker_home:/usr/sbin:/usr/bin" HOME="$cluster" KUBECONFIG="$cluster/config")
on_worker() { nsenter --target "$worker" "${host_namespaces[@]}" --pid env -C "$cluster" "${cluster_environment[@]}" "$@"; }
as_client() { nsenter --target "$worker" --net "${cluster_environment[@]}" "$@"; }
kubectl() { as_client kubectl "$@"; }
helm() { as_client helm "$@"; }
quietly() { "$@" >/dev/null 2>&1; }
images() { on_worker ctr --namespace k8s.io images "$@"; }
import_image() { images import --snapshotter native "$1" >/dev/null; }

start_service() {
  new_log "mount-$1"
  on_worker "$@" >"$log" 2>&1 </dev/null &
}
stop_cluster() {
  kill -s KILL "$worker"
  end_hosts
}
end_cluster() {
  if [ -z "${finished-}" ]; then
    kubectl --request-timeout 10s get pods,events | tail -n 40
    tail -n 20 "/proc/$worker/root"/var/log/pods/*/*/*.log
    stop_cluster
  fi >&2
}

find_worker() { worker=$(pgrep -f "^bash -c .* $cluster/init\$" | head -n 1); }
make_worker() {
  make_host 1
  mkdir -p "$cluster/cni"
  chown -R $host_root:$host_root "$cluster"
  on_host 1 unshare --pid --fork --mount --mount-proc bash -c 'while sleep 1000; do :; done' "$cluster/init" 2>/dev/null &
  wait_until "the worker has its namespaces" 60 find_worker
  at_end=end_cluster
  for place in /run /var/lib /var/log; do on_worker mount -t tmpfs none $place; done
  on_worker mount --make-rshared /
}

# This image is the sandbox of every pod, and the workloads' shell.
build_busybox_image() {
  local files=$cluster/busybox applet
  mkdir -p "$files/bin"
  { ldd /bin/busybox; ldd /usr/bin/flock; } | grep -o '/\S*' | xargs -I {} install -D {} "$files{}"
  cp /bin/busybox /usr/bin/flock "$files/bin/"
  for applet in sh sleep cat dd df; do ln -s busybox "$files/bin/$applet"; done
  tar -cf "$cluster/layer.tar" -C "$files" .
  echo "{\"architecture\": \"$(dpkg --print-architecture)\", \"os\": \"linux\",
    \"config\": {\"Env\": [\"PATH=/bin\"], \"Cmd\": [\"sleep\", \"100000\"]},
    \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [\"sha256:$(sha256sum <"$cluster/layer.tar" | cut -c -64)\"]}}" >"$cluster/image.json"
  echo '[{"Config": "image.json", "RepoTags": ["localhost/busybox:test"], "Layers": ["layer.tar"]}]' >"$cluster/manifest.json"
  tar -cf "$cluster/busybox.tar" -C "$cluster" layer.tar image.json manifest.json
}

start_containerd() {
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
  start_service containerd --config "$cluster/containerd.toml" --log-level warn
  wait_until "containerd answers" 120 quietly images list
  build_busybox_image
  import_image "$cluster/busybox.tar"
  import_image "$work/driver.tar"
}

start_control_plane() {
  on_worker openssl genrsa -out accounts.key 2048
  echo 'test,admin,admin,system:masters' >"$cluster/tokens"
  on_worker sh -c 'umask 077; cat >config' <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: test}}]
END
  start_service etcd --data-dir /run/etcd --log-level warn
  start_service kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --cert-dir certificates \
    --token-auth-file tokens --authorization-mode RBAC --allow-privileged --endpoint-reconciler-type none \
    --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP --service-account-issuer test \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
  wait_until "the API server answers" 300 quietly kubectl get --raw /readyz
  start_service kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0 \
    --root-ca-file certificates/apiserver.crt --flex-volume-plugin-dir /run/flex --pvclaimbinder-sync-period 2s
  start_service kube-scheduler --kubeconfig config --leader-elect=false --secure-port 0
}

start_kubelet() {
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
  start_service kubelet --config kubelet.yaml --kubeconfig config --node-ip 10.9.1.2
  wait_until "the worker is ready" 300 quietly kubectl wait --for condition=Ready node/host1
}

start_cluster() {
  make_worker
  start_containerd
  start_control_plane
  start_kubelet
  wait_until "pods can be created" 300 quietly kubectl get serviceaccount default
}
