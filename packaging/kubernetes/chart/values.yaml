# Set either storage.workers or via.
storage:
  # The workers that run the ring, as NAME or NAME=ADDRESS. Each keeps its position in the list.
  workers: []
  # Each of them keeps its node's data and keys here. Name a directory below the disk's mount point.
  directory: /var/lib/chordfs-storage
  # One directory on each further disk.
  moreDirectories: []
  port: 6000
  # Options of chordfs-node, such as --memory=4G or --arcs=1024.
  options: []
  # An upgrade that may stop the ring fails, unless this is its revision. The message names the number.
  forceRevision: 0
  # Each readiness probe asks all nodes, so give a ring of dozens 15. A dead worker may go unnoticed for twice as long.
  # A change restarts the storage pods.
  probeSeconds: 5
  tolerations: []
  resources: {requests: {cpu: 250m, memory: 1Gi}}
# Nodes of a ring outside the cluster, as HOST or HOST:PORT.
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
# This class exists only if the cluster has the VolumeSnapshot API. Its name and policy are by default those above.
snapshotClass:
  name: ""
  default: false
  deletionPolicy: ""
  # Backup programs find their class by a label.
  labels: {}

# A ServiceMonitor and the alerts, for the Prometheus operator. The storage pods then serve their status page and
# metrics at the worker's address, without authentication.
monitoring:
  enabled: false
  port: 16000
  labels: {}

controller:
  # Each needs a worker of its own.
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
