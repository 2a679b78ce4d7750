apiVersion: apps/v1
kind: Deployment
metadata: {name: chordfs-controller, namespace: {{ quote .Release.Namespace }}}
spec:
  replicas: {{ .Values.controller.replicas }}
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector:
    matchLabels: {{ include "chordfs.labels" "controller" }}
  template:
    metadata:
      labels: {{ include "chordfs.labels" "controller" }}
    spec:
      # The controller then reaches and resolves the ring's nodes as the mounts do. It listens at no port.
      hostNetwork: true
      # The sidecars elect their leader by host name, so two on one worker would both lead.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ include "chordfs.labels" "controller" }}}}
      serviceAccountName: chordfs-controller
      priorityClassName: system-cluster-critical
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      containers:
        - name: controller
          {{- include "chordfs.image" . | nindent 10 }}
          command: [chordfs-csi, controller, --socket, /csi/csi.sock]
          args: [--via, {{ include "chordfs.via" . }}, --directory, {{ quote .Values.directory }}]
          {{- include "chordfs.probes" "/csi/csi.sock" | nindent 10 }}
          env: [{name: CHORDFS_KEYS, value: /key}]
          securityContext: {{ include "chordfs.confined" $ }}
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts: [{name: socket, mountPath: /csi}, {name: key, mountPath: /key, readOnly: true}]
        {{- range $name, $image := .Values.sidecars }}
        {{- if and $image (or (ne $name "snapshotter") (include "chordfs.hasSnapshots" $)) }}
        - name: {{ $name }}
          image: {{ quote $image }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=60s
            - --leader-election
            {{- if eq $name "resizer" }}
            # Volumes grow while they are in use, so the resizer need not watch pods.
            - --handle-volume-inuse-error=false
            {{- else }}
            # The ring then records each claim's name and namespace.
            - --extra-create-metadata
            {{- end }}
          securityContext: {{ include "chordfs.confined" $ }}
          volumeMounts: [{name: socket, mountPath: /csi}]
        {{- end }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {{ include "chordfs.key" "controller" }}
