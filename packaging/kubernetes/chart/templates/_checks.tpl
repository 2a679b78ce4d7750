{{- /* These checks fail `helm install` or `helm upgrade`, where a pod would only crash later or stop the ring. */}}
{{- define "chordfs.checkStorage" -}}
{{- $values := .root.Values }}
{{- $namespace := .root.Release.Namespace }}
{{- if semverCompare "<1.27.0-0" .root.Capabilities.KubeVersion.Version }}
  {{- fail "storage.workers needs Kubernetes 1.27 or newer" }}
{{- end }}

{{- $directories := list (print (clean $values.kubeletDirectory) "/") (print (include "chordfs.notes" .) "/") }}
{{- range prepend ($values.storage.moreDirectories | default list) $values.storage.directory }}
  {{- $path := print (clean . | trimSuffix "/") "/" }}
  {{- if regexMatch "^/((tmp|run|var/run|usr|etc|proc|sys|dev|bin|lib|lib64)/.*|var/|var/lib/)?$" $path }}
    {{- fail (printf "storage: %s belongs to the system: name a directory of its own on a data disk" .) }}
  {{- end }}
  {{- range $other := $directories }}
    {{- if or (hasPrefix $other $path) (hasPrefix $path $other) }}
      {{- fail (printf "storage: the directories %s and %s overlap: name a directory of its own on each disk" $other $path) }}
    {{- end }}
  {{- end }}
  {{- $directories = append $directories $path }}
{{- end }}

{{- $number := "[0-9]+(\\.[0-9]+)? ?" }}
{{- $time := printf "(%s(s|m|min|h|d|w|seconds?|minutes?|hours?|days?|weeks?) ?)+|[0-9]+" $number }}
{{- $memory := "(25[6-9]|2[6-9][0-9]|[3-9][0-9]{2}|[1-9][0-9]{3,}) ?Mi?B?|(0\\.(25|[3-9])|[1-9][0-9]*\\.?)[0-9]* ?[GT]i?B?" }}
{{- $patterns := dict "capacity" (print $number "[MGTP]i?B?") "memory" $memory "replicas" "[357]" "positions" "[1-9]|1[0-6]" "durability" "full|relaxed"
  "arcs" "1|2|4|8|16|32|64|128|256|512|1024|2048|4096|8192|16384|32768|65536" "web-name" ".+" "verbose" "(true)?"
  "evict-after" $time "maintenance-on-stop" (print $time "|off") "sweep-every" $time "quarantine" $time }}
{{- range $values.storage.options }}
  {{- $words := splitn "=" 2 . }}
  {{- $pattern := get $patterns (trimPrefix "--" $words._0) }}
  {{- if not (and $pattern (hasPrefix "--" .)) }}
    {{- fail (printf "storage.options: %q is not --NAME=VALUE with one of these names: %s" . (keys $patterns | sortAlpha | join ", ")) }}
  {{- else if not (regexMatch (printf "(?i)^(%s)$" $pattern) ($words._1 | default "")) }}
    {{- fail (printf "storage.options: %q has a wrong value: see chordfs-node --help" .) }}
  {{- end }}
{{- end }}
{{- if and ($values.monitoring).enabled (eq (int ($values.monitoring).port) (int $values.storage.port)) }}
  {{- fail "monitoring.port must differ from storage.port" }}
{{- end }}

{{- /* The value names one revision, so that --reuse-values does not switch the checks off for good. */}}
{{- $isForced := eq (int $values.storage.forceRevision) .root.Release.Revision }}
{{- $orForce := printf ". To risk an outage, add --set storage.forceRevision=%d" .root.Release.Revision }}

{{- $names := list }}
{{- range $.workers }}{{ $names = append $names .name }}{{ end }}
{{- $removed := list }}
{{- range $was, $entry := dig "data" "WORKERS" "" (lookup "v1" "ConfigMap" $namespace "chordfs-storage") | splitList "," | compact }}
  {{- $name := splitList "=" $entry | first }}
  {{- /* A pod stays with the worker at its position in the list, so only the one whose pod goes can move. */}}
  {{- if and (has $name $names) (lt $was (len $names)) }}
    {{- if ne (index $names $was) $name }}
      {{- fail (printf "storage.workers: %s must stay at position %d of the list, counted from 0" $name $was) }}
    {{- end }}
  {{- else if not (or (has $name $names) $isForced) }}
    {{- $removed = append $removed $name }}
    {{- if gt (len $removed) 1 }}{{ fail (print "storage.workers: remove one worker at a time" $orForce) }}{{ end }}
  {{- end }}
  {{- range dig "status" "conditions" list (lookup "v1" "Pod" $namespace (print "chordfs-storage-" $was)) }}
    {{- if and (has $name $removed) (eq .type "Ready") (eq .status "True") }}
      {{- fail (printf "storage.workers: %s still serves the ring: run chordfs leave for it first%s" $name $orForce) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" $namespace "chordfs-storage" }}
  {{- $installed := .metadata.annotations }}
  {{- if ne (get $installed "chordfs-directory") (clean $values.storage.directory) }}
    {{- fail (printf "storage.directory must stay %s, where the data is" (get $installed "chordfs-directory")) }}
  {{- end }}
  {{- range get $installed "chordfs-more-directories" | default "[]" | fromJsonArray }}
    {{- if not (or (has (print (clean .) "/") $directories) $isForced) }}
      {{- fail (printf "storage.moreDirectories: %s may hold data: run chordfs disk drain and disk forget for it on each node%s" . $orForce) }}
    {{- end }}
  {{- end }}
  {{- if ne (get $installed "chordfs-port") (int $values.storage.port | toString) }}
    {{- fail (printf "storage.port must stay %s, where the mounts reach the ring" (get $installed "chordfs-port")) }}
  {{- end }}
  {{- /* A StatefulSet with parallel pods begins a rollout whatever their state is. */}}
  {{- $restarts := ne (get $installed "chordfs-pod-hash") (sha256sum $.pod) }}
  {{- /* Going down to two workers changes the probe, and the pod of the one that has left never gets ready. */}}
  {{- $needed := lt (len $names) 3 | ternary (min (len $names) .spec.replicas) .spec.replicas | int }}
  {{- if and $restarts (lt (dig "status" "readyReplicas" 0 . | int) $needed) (not $isForced) }}
    {{- fail (print "this upgrade restarts the storage pods, but the ring cannot spare one now: wait until all are ready" $orForce) }}
  {{- end }}
{{- end }}
{{- end }}
