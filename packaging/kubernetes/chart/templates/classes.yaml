apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.chordfs}
spec:
  attachRequired: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
{{- with .Values.storageClass }}
{{- if .name }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .name }}
  annotations: {storageclass.kubernetes.io/is-default-class: {{ quote .default }}}
provisioner: csi.chordfs
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy }}
mountOptions: {{ toJson .mountOptions }}
parameters:
  {{- /* Helm reads numbers as floats, and would print a million as 1e+06. */}}
  {{- range $name, $value := .parameters }}
  {{ $name }}: {{ kindIs "float64" $value | ternary (int64 $value) $value | quote }}
  {{- end }}
{{- end }}
{{- end }}
{{- $class := .Values.snapshotClass | default dict }}
{{- $name := $class.name | default .Values.storageClass.name }}
{{- if and $name (include "chordfs.hasSnapshots" .) }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ quote $name }}
  labels: {{ include "chordfs.userLabels" $class.labels }}
  annotations: {snapshot.storage.kubernetes.io/is-default-class: {{ $class.default | default false | quote }}}
driver: csi.chordfs
deletionPolicy: {{ $class.deletionPolicy | default .Values.storageClass.reclaimPolicy }}
{{- end }}
