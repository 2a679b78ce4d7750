{{- /* These checks fail `helm install` or `helm upgrade`, where a pod would only crash later or stop the ring. */}}
{{- define "chordfs.checkStorage" -}}
{{- $values := .root.Values }}
{{- $namespace := .root.Release.Namespace }}
{{- if semverCompare "<1.27.0-0" .root.Capabilities.KubeVersion.Version }}
  {{- fail "storage.workers needs Kubernetes 1.27 or newer" }}
{{- end }}

{{- $directories := list }}
{{- range prepend $values.storage.moreDirectories $values.storage.directory }}
  {{- $path := print (clean . | trimSuffix "/") "/" }}
  {{- if regexMatch "^/((tmp|run|var/run|usr|etc|proc|sys|dev|bin|lib|lib64)/.*|var/|var/lib/)?$" $path }}
    {{- fail (printf "storage: %s belongs to the system: name a directory of its own on a data disk" .) }}
  {{- end }}
  {{- range $other := $directories }}
    {{- if or (hasPrefix $other $path) (hasPrefix $path $other) }}
      {{- fail (printf "storage: the directories %s and %s overlap: name one on each disk" $other $path) }}
    {{- end }}
  {{- end }}
  {{- $directories = append $directories $path }}
{{- end }}

{{- $size := "[0-9.]+ ?([KkMmGgTtPp](i?[Bb]?))?" }}
{{- $time := "([0-9.]+ ?[a-z]*)+" }}
{{- $patterns := dict "capacity" $size "memory" $size "replicas" "[357]" "positions" "[1-9]|1[0-6]" "durability" "full|relaxed"
  "arcs" "1|2|4|8|16|32|64|128|256|512|1024|2048|4096|8192|16384|32768|65536" "split-at" "[0-9]+" "web-name" ".+" "verbose" "(true)?"
  "evict-after" $time "maintenance-on-stop" (print $time "|off") "sweep-every" $time "quarantine" $time }}
{{- range $values.storage.options }}
  {{- $words := splitn "=" 2 . }}
  {{- $pattern := get $patterns (trimPrefix "--" $words._0) }}
  {{- if not (and $pattern (hasPrefix "--" .)) }}
    {{- fail (printf "storage.options: %q is not --NAME=VALUE with one of these names: %s" . (keys $patterns | sortAlpha | join ", ")) }}
  {{- else if not (regexMatch (printf "^(%s)$" $pattern) ($words._1 | default "")) }}
    {{- fail (printf "storage.options: %q has a wrong value: see chordfs-node --help" .) }}
  {{- end }}
{{- end }}
{{- if and $values.monitoring.enabled (eq (int $values.monitoring.port) (int $values.storage.port)) }}
  {{- fail "monitoring.port must differ from storage.port" }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" $namespace "chordfs-storage" }}
  {{- $installed := .metadata.annotations }}
  {{- if ne (get $installed "chordfs-directory") (clean $values.storage.directory) }}
    {{- fail (printf "storage.directory must stay %s, where the data is" (get $installed "chordfs-directory")) }}
  {{- end }}
  {{- if ne (get $installed "chordfs-port") (int $values.storage.port | toString) }}
    {{- fail (printf "storage.port must stay %s, where the mounts reach the ring" (get $installed "chordfs-port")) }}
  {{- end }}
  {{- /* A StatefulSet with parallel pods begins a rollout whatever their state is. */}}
  {{- $restarts := ne (get $installed "chordfs-pod-hash") (sha256sum $.pod) }}
  {{- if and $restarts (lt (dig "status" "readyReplicas" 0 . | int) (int .spec.replicas)) (not $values.storage.skipUpgradeCheck) }}
    {{- fail "this upgrade restarts the storage pods, but the ring cannot spare one now: wait until all are ready, or accept a pause with --set storage.skipUpgradeCheck=true" }}
  {{- end }}
  {{- $removed := sub (int .spec.replicas) (len $.workers) }}
  {{- if or (gt $removed 1) (and (eq $removed 1) (lt (dig "status" "readyReplicas" 0 . | int) (len $.workers)) (not $values.storage.skipUpgradeCheck)) }}
    {{- fail "storage.workers: remove one worker at a time, after chordfs leave, and while the pods of the others are ready" }}
  {{- end }}
{{- end }}

{{- /* A pod stays with the worker at its position in the list, so only the one whose pod goes can move. */}}
{{- $before := dig "data" "WORKERS" "" (lookup "v1" "ConfigMap" $namespace "chordfs-storage") | splitList "," }}
{{- range $was, $entry := $before }}
  {{- range $is, $worker := $.workers }}
    {{- if and (eq $worker.name (splitList "=" $entry | first)) (ne $was $is) (lt $was (len $.workers)) }}
      {{- fail (printf "storage.workers: %s must stay at position %d of the list" $worker.name (add1 $was)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
