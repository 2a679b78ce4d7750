{{- $workers := include "chordfs.storageWorkers" . | fromJsonArray }}
{{- if $workers }}
{{- $namespace := quote .Release.Namespace }}
{{- $labels := include "chordfs.labels" "storage" }}
{{- $directory := clean .Values.storage.directory }}
{{- $pod := include "chordfs.storagePod" . }}
{{- include "chordfs.checkStorage" (dict "root" . "pod" $pod "workers" $workers) }}
{{- $entries := list }}
{{- range $workers }}{{ $entries = append $entries (list .name .typed | compact | join "=") }}{{ end }}
{{- range list "storage" "controller" "node" }}
---
# The storage pods fill it. It outlasts the release, so that a pod with an empty disk finds its ring.
apiVersion: v1
kind: Secret
metadata: {name: chordfs-{{ . }}, namespace: {{ $namespace }}, annotations: {helm.sh/resource-policy: keep}}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: chordfs-storage, namespace: {{ $namespace }}}
data:
  WORKERS: {{ join "," $entries | quote }}
  VIA: {{ include "chordfs.via" . }}
{{- range $number, $worker := $workers }}
{{- $name := printf "chordfs-storage-%d-%s" $number (print $.Release.Namespace "/" $worker.hostname $directory | sha256sum | trunc 8) }}
{{- $installed := lookup "v1" "PersistentVolume" "" $name }}
{{- if dig "metadata" "deletionTimestamp" "" $installed }}
  {{- fail (printf "the PersistentVolume %s is being deleted: wait until its pod and claim are gone, or delete them" $name) }}
{{- else if eq (dig "status" "phase" "" $installed) "Released" }}
  {{- fail (printf "the claim of storage pod %d was deleted: run `kubectl delete pv %s`, which leaves the files, and then this again" $number $name) }}
{{- end }}
---
# It ties a pod to its worker. Deleting it leaves the files.
apiVersion: v1
kind: PersistentVolume
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  claimRef: {namespace: {{ $namespace }}, name: data-chordfs-storage-{{ $number }}}
  hostPath: {path: {{ quote $directory }}, type: DirectoryOrCreate}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [{{ quote $worker.hostname }}]}]}]
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: chordfs-storage, namespace: {{ $namespace }}, labels: {{ $labels }}}
spec:
  clusterIP: None
  # Metrics matter most while the pods are not ready.
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports:
    - {name: ring, port: {{ int .Values.storage.port }}}
    {{- if (.Values.monitoring).enabled }}
    - {name: metrics, port: {{ int .Values.monitoring.port }}}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: chordfs-storage, namespace: {{ $namespace }}}
spec:
  maxUnavailable: {{ lt (len $workers) 3 | ternary 0 1 }}
  selector:
    matchLabels: {{ $labels }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chordfs-storage
  namespace: {{ $namespace }}
  annotations:
    chordfs-pod-hash: {{ sha256sum $pod | quote }}
    chordfs-directory: {{ quote $directory }}
    chordfs-more-directories: {{ .Values.storage.moreDirectories | default list | toJson | quote }}
    chordfs-port: {{ int .Values.storage.port | quote }}
spec:
  replicas: {{ len $workers }}
  serviceName: chordfs-storage
  # No pod gets ready without the others.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Delete}
  selector:
    matchLabels: {{ $labels }}
  template:
    {{- $pod | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec: {storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
{{- end }}
