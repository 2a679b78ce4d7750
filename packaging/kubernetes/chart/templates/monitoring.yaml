{{- if (.Values.monitoring).enabled }}
{{- if not .Values.storage.workers }}
  {{- fail "monitoring.enabled needs storage.workers: Prometheus scrapes a ring outside the cluster by its addresses" }}
{{- end }}
{{- if not (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1") }}
  {{- fail "monitoring.enabled needs the Prometheus operator's API, monitoring.coreos.com/v1" }}
{{- end }}
{{- $metadata := printf "{name: chordfs, namespace: %q, labels: %s}" .Release.Namespace (include "chordfs.userLabels" .Values.monitoring.labels) -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{ $metadata }}
spec:
  selector:
    matchLabels: {{ include "chordfs.labels" "storage" }}
  endpoints: [{port: metrics, path: /metrics}]
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ $metadata }}
spec:
  {{- .Files.Get "files/alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
