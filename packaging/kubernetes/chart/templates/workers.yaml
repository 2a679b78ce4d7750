{{- $kubelet := clean .Values.kubeletDirectory }}
{{- $state := print $kubelet "/plugins/csi.chordfs" -}}
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: chordfs-node, namespace: {{ quote .Release.Namespace }}}
spec:
  selector:
    matchLabels: {{ include "chordfs.labels" "node" }}
  # A node pod that crashes stops the rollout at the first worker.
  minReadySeconds: 10
  template:
    metadata:
      labels: {{ include "chordfs.labels" "node" }}
    spec:
      {{- include "chordfs.worker" . | nindent 6 }}
      serviceAccountName: chordfs-node
      containers:
        - name: node
          {{- include "chordfs.image" . | nindent 10 }}
          command: [chordfs-csi, node, --via, {{ include "chordfs.via" . }}, --node-id, $(NODE_NAME)]
          args:
            - {{ print "--state=" $state | quote }}
            - {{ print "--socket=" $state "/csi.sock" | quote }}
            - {{ print "--registration-socket=" $kubelet "/plugins_registry/csi.chordfs.sock" | quote }}
            - --zone-from-cluster
          {{- include "chordfs.probes" (print $state "/csi.sock") | nindent 10 }}
          env:
            - {name: CHORDFS_KEYS, value: /key}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext: {privileged: true}
          resources: {{ toJson .Values.node.resources }}
          volumeMounts:
            - {name: kubelet, mountPath: {{ quote $kubelet }}, mountPropagation: Bidirectional}
            - {name: key, mountPath: /key, readOnly: true}
      volumes:
        - {name: kubelet, hostPath: {path: {{ quote $kubelet }}, type: Directory}}
        - {{ include "chordfs.key" "node" }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: chordfs-mounter, namespace: {{ quote .Release.Namespace }}}
spec:
  selector:
    matchLabels: {{ include "chordfs.labels" "mounter" }}
  # Volumes pause while this pod is away, so the node pod upgrades the mounts in place.
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {{ include "chordfs.labels" "mounter" }}
    spec:
      {{- include "chordfs.worker" . | nindent 6 }}
      # A mount reads the size of a large append from the caller's entry in /proc.
      hostPID: true
      automountServiceAccountToken: false
      containers:
        - name: mounter
          {{- include "chordfs.image" . | nindent 10 }}
          command: [chordfs-csi, mounter, --state, {{ quote $state }}]
          securityContext: {privileged: true}
          resources: {{ toJson .Values.mounter.resources }}
          volumeMounts:
            - {name: state, mountPath: {{ quote $state }}, mountPropagation: Bidirectional}
      volumes:
        - {name: state, hostPath: {path: {{ quote $state }}, type: DirectoryOrCreate}}
