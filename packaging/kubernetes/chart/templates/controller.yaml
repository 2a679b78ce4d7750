{{- $confined := "{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}" -}}
apiVersion: apps/v1
kind: Deployment
metadata: {name: chordfs-controller, namespace: {{ quote .Release.Namespace }}}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {{ include "chordfs.labels" "controller" }}
  template:
    metadata:
      labels: {{ include "chordfs.labels" "controller" }}
    spec:
      # The controller then reaches and resolves the ring's nodes as the mounts do. It listens at no port.
      hostNetwork: true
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
          env: [{name: CHORDFS_KEYS, value: /key}]
          securityContext: {{ $confined }}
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
            {{- end }}
          securityContext: {{ $confined }}
          volumeMounts: [{name: socket, mountPath: /csi}]
        {{- end }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {{ include "chordfs.key" "controller" }}
