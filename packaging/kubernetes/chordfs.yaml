# render.sh makes this file from the chart. Replace RING_NODES, as packaging/manual/kubernetes.md shows.
---
# Of the controller's pod only the sidecars use the API server.
apiVersion: v1
kind: ServiceAccount
metadata: {name: chordfs-controller, namespace: "kube-system"}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: chordfs-node, namespace: "kube-system"}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: "chordfs"
  annotations: {storageclass.kubernetes.io/is-default-class: "false"}
provisioner: csi.chordfs
allowVolumeExpansion: true
reclaimPolicy: Delete
mountOptions: []
parameters:
  mode: "0777"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: chordfs-controller}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes, volumeattributesclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
---
# A worker's zone is a label of its Node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: chordfs-zones}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: chordfs-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: chordfs-controller}
subjects: [{kind: ServiceAccount, name: chordfs-controller, namespace: "kube-system"}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: chordfs-zones}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: chordfs-zones}
subjects:
  - {kind: ServiceAccount, name: chordfs-node, namespace: "kube-system"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: chordfs-leader-election, namespace: "kube-system"}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: chordfs-leader-election, namespace: "kube-system"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: chordfs-leader-election}
subjects: [{kind: ServiceAccount, name: chordfs-controller, namespace: "kube-system"}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: chordfs-node, namespace: "kube-system"}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: chordfs, app.kubernetes.io/component: node}
  # A node pod that crashes stops the rollout at the first worker.
  minReadySeconds: 10
  template:
    metadata:
      labels: {app.kubernetes.io/name: chordfs, app.kubernetes.io/component: node}
    spec:
      # A mount must not depend on the pod network, which may restart or need a volume itself.
      hostNetwork: true
      priorityClassName: system-node-critical
      # Each of the two pods of a worker waits up to 240 s for the other to hold the mounts.
      terminationGracePeriodSeconds: 300
      imagePullSecrets: []
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations: [{"operator":"Exists"}]
      serviceAccountName: chordfs-node
      containers:
        - name: node
          image: "localhost/chordfs-csi:0.5.0"
          imagePullPolicy: IfNotPresent
          command: [chordfs-csi, node, --via, "RING_NODES", --node-id, $(NODE_NAME)]
          args:
            - "--state=/var/lib/kubelet/plugins/csi.chordfs"
            - "--socket=/var/lib/kubelet/plugins/csi.chordfs/csi.sock"
            - "--registration-socket=/var/lib/kubelet/plugins_registry/csi.chordfs.sock"
            - --zone-from-cluster
          readinessProbe: {exec: {"command":["chordfs-csi","probe","--socket","/var/lib/kubelet/plugins/csi.chordfs/csi.sock"]}, periodSeconds: 30, timeoutSeconds: 30}
          livenessProbe: {exec: {"command":["chordfs-csi","probe","--socket","/var/lib/kubelet/plugins/csi.chordfs/csi.sock"]}, periodSeconds: 60, timeoutSeconds: 60, failureThreshold: 5}
          env:
            - {name: CHORDFS_KEYS, value: /key}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext: {privileged: true}
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          volumeMounts:
            - {name: kubelet, mountPath: "/var/lib/kubelet", mountPropagation: Bidirectional}
            - {name: key, mountPath: /key, readOnly: true}
      volumes:
        - {name: kubelet, hostPath: {path: "/var/lib/kubelet", type: Directory}}
        - {name: key, secret: {secretName: chordfs-node, defaultMode: 0400, optional: true}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: chordfs-mounter, namespace: "kube-system"}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: chordfs, app.kubernetes.io/component: mounter}
  # Volumes pause while this pod is away, so the node pod upgrades the mounts in place.
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {app.kubernetes.io/name: chordfs, app.kubernetes.io/component: mounter}
    spec:
      # A mount must not depend on the pod network, which may restart or need a volume itself.
      hostNetwork: true
      priorityClassName: system-node-critical
      # Each of the two pods of a worker waits up to 240 s for the other to hold the mounts.
      terminationGracePeriodSeconds: 300
      imagePullSecrets: []
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations: [{"operator":"Exists"}]
      # A mount reads the size of a large append from the caller's entry in /proc.
      hostPID: true
      automountServiceAccountToken: false
      containers:
        - name: mounter
          image: "localhost/chordfs-csi:0.5.0"
          imagePullPolicy: IfNotPresent
          command: [chordfs-csi, mounter, --state, "/var/lib/kubelet/plugins/csi.chordfs"]
          securityContext: {privileged: true}
          resources: {"requests":{"cpu":"100m","memory":"384Mi"}}
          volumeMounts:
            - {name: state, mountPath: "/var/lib/kubelet/plugins/csi.chordfs", mountPropagation: Bidirectional}
      volumes:
        - {name: state, hostPath: {path: "/var/lib/kubelet/plugins/csi.chordfs", type: DirectoryOrCreate}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: chordfs-controller, namespace: "kube-system"}
spec:
  replicas: 1
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector:
    matchLabels: {app.kubernetes.io/name: chordfs, app.kubernetes.io/component: controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: chordfs, app.kubernetes.io/component: controller}
    spec:
      # The controller then reaches and resolves the ring's nodes as the mounts do. It listens at no port.
      hostNetwork: true
      # The sidecars elect their leader by host name, so two on one worker would both lead.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: chordfs, app.kubernetes.io/component: controller}}}
      serviceAccountName: chordfs-controller
      priorityClassName: system-cluster-critical
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
      imagePullSecrets: []
      nodeSelector: {}
      tolerations: []
      containers:
        - name: controller
          image: "localhost/chordfs-csi:0.5.0"
          imagePullPolicy: IfNotPresent
          command: [chordfs-csi, controller, --socket, /csi/csi.sock]
          args: [--via, "RING_NODES", --directory, "/k8s"]
          readinessProbe: {exec: {"command":["chordfs-csi","probe","--socket","/csi/csi.sock"]}, periodSeconds: 30, timeoutSeconds: 30}
          livenessProbe: {exec: {"command":["chordfs-csi","probe","--socket","/csi/csi.sock"]}, periodSeconds: 60, timeoutSeconds: 60, failureThreshold: 5}
          env: [{name: CHORDFS_KEYS, value: /key}]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {"requests":{"cpu":"10m","memory":"64Mi"}}
          volumeMounts: [{name: socket, mountPath: /csi}, {name: key, mountPath: /key, readOnly: true}]
        - name: provisioner
          image: "registry.k8s.io/sig-storage/csi-provisioner:v5.2.0"
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=60s
            - --leader-election
            # The ring then records each claim's name and namespace.
            - --extra-create-metadata
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
        - name: resizer
          image: "registry.k8s.io/sig-storage/csi-resizer:v1.13.2"
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=60s
            - --leader-election
            # Volumes grow while they are in use, so the resizer need not watch pods.
            - --handle-volume-inuse-error=false
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: key, secret: {secretName: chordfs-controller, defaultMode: 0400, optional: true}}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.chordfs}
spec:
  attachRequired: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
