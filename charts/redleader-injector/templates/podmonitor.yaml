{{- include "redleader.values" . -}}
{{- $monitor := .Values.monitoring.podMonitor -}}
{{- if $monitor.enabled }}
  {{- $metadata := dict "context" . "name" "redleader-injector" "labels" $monitor.labels }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "redleader.metadata" $metadata | nindent 2 }}
spec:
  namespaceSelector: {any: true}
  selector: {matchExpressions: [{key: redleader.dev/inject, operator: Exists}]}
  podMetricsEndpoints: [{port: redleader, path: /metrics, interval: {{ $monitor.interval | quote }}}]
{{- end }}
