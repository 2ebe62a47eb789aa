{{- include "redleader.values" . -}}
{{- if .Values.monitoring.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "redleader.metadata" (dict "context" . "name" "redleader-injector" "labels" .Values.monitoring.podMonitor.labels) | nindent 2 }}
spec:
  namespaceSelector: {any: true}
  selector: {matchExpressions: [{key: redleader.dev/inject, operator: Exists}]}
  podMetricsEndpoints: [{port: redleader, path: /metrics, interval: {{ .Values.monitoring.podMonitor.interval | quote }}}]
{{- end }}
