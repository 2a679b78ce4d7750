{{- define "chordfs.notes" }}/var/lib/chordfs-storage-notes{{ end }}

{{- /* A change of this template restarts the ring's nodes in turn. So the list of workers is in a ConfigMap. */}}
{{- define "chordfs.storagePod" -}}
{{- $storage := .Values.storage }}
{{- $directory := clean $storage.directory }}
{{- $count := include "chordfs.storageWorkers" . | fromJsonArray | len }}
{{- $port := int $storage.port -}}
metadata:
  labels: {{ include "chordfs.labels" "storage" }}
  annotations: {kubectl.kubernetes.io/default-container: node}
spec:
  hostNetwork: true
  serviceAccountName: chordfs-storage
  priorityClassName: system-node-critical
  terminationGracePeriodSeconds: 120
  # SELinux gives other types no access to the host's directories.
  securityContext: {seLinuxOptions: {type: spc_t}}
  imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
  tolerations: {{ toJson $storage.tolerations }}
  containers:
    - name: node
      {{- include "chordfs.image" . | nindent 6 }}
      command: [chordfs-csi, storage, --worker=$(NODE_NAME), --workers=$(WORKERS), --via=$(VIA), --host-address=$(HOST_IP)]
      args:
        - {{ print "--disk=" $directory | quote }}
        - --notes={{ include "chordfs.notes" . }}
        - --
        - {{ quote $port }}
        {{- range $storage.moreDirectories }}
        - {{ print "--data=" (clean .) | quote }}
        {{- end }}
        {{- if (.Values.monitoring).enabled }}
        - --web=$(HOST_IP):{{ int .Values.monitoring.port }}
        {{- end }}
        {{- if not (regexMatch "(^| )--maintenance-on-stop" ($storage.options | default list | join " ")) }}
        - --maintenance-on-stop=15min
        {{- end }}
        {{- range $storage.options }}
        - {{ quote . }}
        {{- end }}
      env:
        - {name: CHORDFS_KEYS, value: {{ print $directory "/keys" | quote }}}
        - {name: CHORDFS_VIA, value: "127.0.0.1:{{ $port }}"}
        # kubectl drain would refuse a pod with an emptyDir.
        - {name: TMPDIR, value: /dev/shm}
        - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
      envFrom: [{configMapRef: {name: chordfs-storage}}]
      ports:
        - {name: ring, containerPort: {{ $port }}}
        {{- if (.Values.monitoring).enabled }}
        - {name: metrics, containerPort: {{ int .Values.monitoring.port }}}
        {{- end }}
      # A slow node must not be killed, so this probe never gives up, and there is no liveness probe.
      startupProbe:
        {{- /* A ring of one or two nodes can never spare one. */}}
        exec: {command: {{ lt $count 3 | ternary "[chordfs, status]" "[chordfs, can-stop, --any]" }}}
        periodSeconds: 5
        timeoutSeconds: 60
        failureThreshold: 100000000
      readinessProbe:
        exec: {command: [chordfs-csi, probe-storage, --via, "127.0.0.1:{{ $port }}"]}
        periodSeconds: {{ int $storage.probeSeconds }}
        timeoutSeconds: 60
        failureThreshold: 2
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{ include "chordfs.confined" . }}
      resources: {{ toJson $storage.resources }}
      volumeMounts:
        - {name: data, mountPath: {{ quote $directory }}}
        - {name: notes, mountPath: {{ include "chordfs.notes" . }}}
        {{- range $number, $path := $storage.moreDirectories }}
        - {name: disk-{{ $number }}, mountPath: {{ clean $path | quote }}}
        {{- end }}
    - name: secrets
      {{- include "chordfs.image" . | nindent 6 }}
      command: [chordfs-csi, secrets, --via, "127.0.0.1:{{ $port }}", --directory, {{ quote .Values.directory }}]
      env: [{name: CHORDFS_KEYS, value: {{ print $directory "/keys" | quote }}}]
      startupProbe: {exec: {command: [chordfs-csi, probe-secrets]}, periodSeconds: 5, timeoutSeconds: 60, failureThreshold: 100000000}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{ include "chordfs.confined" . }}
      resources: {requests: {cpu: 1m, memory: 16Mi}}
      volumeMounts: [{name: data, mountPath: {{ quote $directory }}, readOnly: true}]
  volumes:
    - {name: notes, hostPath: {path: {{ include "chordfs.notes" . }}, type: DirectoryOrCreate}}
    {{- range $number, $path := $storage.moreDirectories }}
    - {name: disk-{{ $number }}, hostPath: {path: {{ clean $path | quote }}, type: DirectoryOrCreate}}
    {{- end }}
{{- end }}
