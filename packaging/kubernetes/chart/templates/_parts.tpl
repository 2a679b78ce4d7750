{{- define "chordfs.via" -}}
{{ join "," .Values.via | required "name the ring's nodes: --set 'via={node1,node2}'" | quote }}
{{- end }}

{{- define "chordfs.image" -}}
image: {{ .Values.image | default (print "localhost/chordfs-csi:" .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
{{- end }}

{{- define "chordfs.labels" -}}
{app.kubernetes.io/name: chordfs, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{- /* Without its key the driver starts all the same, and says so in the events of claims and pods. */}}
{{- define "chordfs.key" -}}
{name: key, secret: {secretName: chordfs-{{ . }}, defaultMode: 0400, optional: true}}
{{- end }}

{{- define "chordfs.worker" -}}
# A mount must not depend on the pod network, which may restart or need a volume itself.
hostNetwork: true
priorityClassName: system-node-critical
# Each of the two pods of a worker waits up to 240 s for the other to hold the mounts.
terminationGracePeriodSeconds: 300
automountServiceAccountToken: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.workers.nodeSelector }}
tolerations: {{ toJson .Values.workers.tolerations }}
{{- end }}

{{- define "chordfs.hasSnapshots" -}}
{{ if and .Values.sidecars.snapshotter (.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1") }}yes{{ end }}
{{- end }}
