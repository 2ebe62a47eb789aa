{{- $name := include "redleader.fullname" . -}}
{{- $port := include "redleader.port" . -}}
{{- if and .Values.monitoring.podMonitor.enabled .Values.monitoring.serviceMonitor.enabled }}
{{- fail "monitoring.podMonitor and monitoring.serviceMonitor would scrape every pod twice: enable one of them" }}
{{- end }}
{{- with .Values.monitoring.podMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "redleader.metadata" (dict "context" $ "name" $name "labels" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "redleader.selectorLabels" $ | nindent 6 }}
  podMetricsEndpoints:
    # By number, as everywhere for a native sidecar. The newer field `portNumber` is unknown to many operators.
    - {targetPort: {{ $port }}, path: /metrics, interval: {{ .interval }}}
{{- end }}
{{- end }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
{{- $component := dict "app.kubernetes.io/component" "metrics" }}
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" (dict "context" $ "name" (printf "%s-metrics" (include "redleader.hostName" $)) "labels" $component) | nindent 2 }}
spec:
  clusterIP: None
  # Standbys may not be Ready, and are scraped all the same.
  publishNotReadyAddresses: true
  selector: {{- include "redleader.selectorLabels" $ | nindent 4 }}
  # By number: before Kubernetes 1.33, the name of a native sidecar's port leads nowhere.
  ports: [{name: redleader, port: {{ $port }}, targetPort: {{ $port }}}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "redleader.metadata" (dict "context" $ "name" $name "labels" .labels) | nindent 2 }}
spec:
  selector:
    {{- /* All of them: two releases in one chart differ in the name only. */}}
    matchLabels: {{- toYaml (merge (dict) $component (include "redleader.selectorLabels" $ | fromYaml)) | nindent 6 }}
  endpoints:
    - {port: redleader, path: /metrics, interval: {{ .interval }}}
{{- end }}
{{- end }}
