{{- /* After --reuse-values from version 0.4 the newer sections are missing, hence the parentheses around them. */}}

{{- /* Gives a list of {name, typed, address, hostname}. `helm template` sees no Node, and then the name has to do. */}}
{{- define "chordfs.storageWorkers" -}}
{{- $entries := (.Values.storage).workers }}
{{- if kindIs "string" $entries }}{{ $entries = regexSplit "[ ,]+" $entries -1 | compact }}{{ end }}
{{- $hasCluster := and $entries (lookup "v1" "Namespace" "" "kube-system") }}
{{- $workers := list }}
{{- $seen := dict }}
{{- range $entries }}
  {{- $words := splitList "=" (toString .) }}
  {{- $name := first $words | trim }}
  {{- $address := rest $words | join "=" | trim | trimAll "[]" }}
  {{- if not (and (regexMatch "^[a-z0-9][a-z0-9.-]*$" $name) (regexMatch "^[A-Za-z0-9.:-]*$" $address)) }}
    {{- fail (printf "storage.workers: %q is not NAME or NAME=ADDRESS" (toString .)) }}
  {{- end }}
  {{- if has $address (list "0.0.0.0" "::" "127.0.0.1" "::1" "localhost") }}
    {{- fail (printf "storage.workers: other workers cannot reach %s at %s" $name $address) }}
  {{- end }}
  {{- $isTyped := ne $address "" }}
  {{- $node := lookup "v1" "Node" "" $name }}
  {{- if and $hasCluster (not $node) }}
    {{- fail (printf "storage.workers: the cluster has no worker %s: see kubectl get nodes" $name) }}
  {{- end }}
  {{- range dig "status" "addresses" list $node }}
    {{- if and (not $address) (eq .type "InternalIP") }}{{ $address = .address }}{{ end }}
  {{- end }}
  {{- if regexMatch "^[^:]*:[^:]*$" $address }}
    {{- fail (printf "storage.workers: the address of %s must have no port: set storage.port" $name) }}
  {{- else if contains ":" $address }}
    {{- $address = printf "[%s]" $address }}
  {{- end }}
  {{- range list $name $address | compact | uniq }}
    {{- if hasKey $seen . }}{{ fail (printf "storage.workers: %s stands twice, but a worker runs one node" .) }}{{ end }}
    {{- $_ := set $seen . true }}
  {{- end }}
  {{- $hostname := dig "metadata" "labels" "kubernetes.io/hostname" $name $node }}
  {{- $workers = append $workers (dict "name" $name "typed" (ternary $address "" $isTyped) "address" $address "hostname" $hostname) }}
{{- end }}
{{- toJson $workers }}
{{- end }}

{{- define "chordfs.via" -}}
{{- $nodes := list }}
{{- range include "chordfs.storageWorkers" . | fromJsonArray }}
  {{- $nodes = append $nodes (printf "%s:%d" (.address | default .name) (int $.Values.storage.port)) }}
{{- end }}
{{- if and $nodes .Values.via }}{{ fail "set either storage.workers or via: a cluster uses one ring" }}{{ end }}
{{- $missing := "name the workers that store the data, --set 'storage.workers={w1,w2,w3}', or name the ring's nodes, --set 'via={node1,node2}'" }}
{{- $nodes | default .Values.via | join "," | required $missing | quote }}
{{- end }}

{{- /* A restart cures no outage of the ring, so these ask only whether the process answers. */}}
{{- define "chordfs.probes" -}}
{{- $exec := dict "command" (list "chordfs-csi" "probe" "--socket" .) | toJson -}}
readinessProbe: {exec: {{ $exec }}, periodSeconds: 30, timeoutSeconds: 30}
livenessProbe: {exec: {{ $exec }}, periodSeconds: 60, timeoutSeconds: 60, failureThreshold: 5}
{{- end }}

{{- define "chordfs.image" -}}
image: {{ .Values.image | default (print "localhost/chordfs-csi:" .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
{{- end }}

{{- define "chordfs.labels" -}}
{app.kubernetes.io/name: chordfs, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{- /* --set reads `true` as a boolean, which no label may be. */}}
{{- define "chordfs.userLabels" -}}
{ {{- range $name, $value := . }}{{ quote $name }}: {{ quote $value }}, {{ end -}} }
{{- end }}

{{- /* Without its key the driver starts all the same, and says so in the events of claims and pods. */}}
{{- define "chordfs.key" -}}
{name: key, secret: {secretName: chordfs-{{ . }}, defaultMode: 0400, optional: true}}
{{- end }}

{{- define "chordfs.confined" -}}
{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{- define "chordfs.worker" -}}
# A mount must not depend on the pod network, which may restart or need a volume itself.
hostNetwork: true
priorityClassName: system-node-critical
# Each of the two pods of a worker waits up to 240 s for the other to hold the mounts.
terminationGracePeriodSeconds: 300
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.workers.nodeSelector }}
tolerations: {{ toJson .Values.workers.tolerations }}
{{- end }}

{{- define "chordfs.hasSnapshots" -}}
{{ if and .Values.sidecars.snapshotter (.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1") }}yes{{ end }}
{{- end }}
