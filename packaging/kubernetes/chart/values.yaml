# Nodes of the ring, as HOST or HOST:PORT. The ring runs outside the cluster.
via: []
# The directory of the ring that holds the volumes. Each cluster needs its own.
directory: /k8s

# packaging/build-image.sh --csi makes this image. By default it is localhost/chordfs-csi with the chart's version.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []
# An empty image leaves that sidecar out. The snapshotter runs only if the cluster has the VolumeSnapshot API.
sidecars:
  provisioner: registry.k8s.io/sig-storage/csi-provisioner:v5.2.0
  resizer: registry.k8s.io/sig-storage/csi-resizer:v1.13.2
  snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.2.1

# The kubelet's --root-dir. MicroK8s and k0s have another one.
kubeletDirectory: /var/lib/kubelet

storageClass:
  # With an empty name no class is created.
  name: chordfs
  default: false
  reclaimPolicy: Delete
  # files, uid, gid and mode. Quote the mode, which is octal.
  parameters: {mode: "0777"}
  mountOptions: []

controller:
  replicas: 1
  nodeSelector: {}
  tolerations: []
  resources: {requests: {cpu: 10m, memory: 64Mi}}

# These apply to both DaemonSets.
workers:
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{operator: Exists}]
node:
  resources: {requests: {cpu: 10m, memory: 32Mi}}
mounter:
  # Each set of mount options takes a mount with its own cache-size.
  resources: {requests: {cpu: 100m, memory: 384Mi}}
