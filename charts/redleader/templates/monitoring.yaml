{{- $name := include "redleader.fullname" . -}}
{{- $port := include "redleader.internal.port" . -}}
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
    # A native sidecar's port is referenced by number. Many operator versions lack the newer `portNumber` field.
    - {targetPort: {{ $port }}, path: /metrics, interval: {{ .interval }}}
  {{- end }}
{{- end }}

{{- with .Values.monitoring.serviceMonitor }}
  {{- if .enabled }}
    {{- $serviceName := print (include "redleader.hostName" $) "-metrics" }}
    {{- $component := dict "app.kubernetes.io/component" "metrics" }}
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" (dict "context" $ "name" $serviceName "labels" $component) | nindent 2 }}
spec:
  clusterIP: None
  # Standbys are scraped even if they are not Ready.
  publishNotReadyAddresses: true
  selector: {{- include "redleader.selectorLabels" $ | nindent 4 }}
  # By number: before Kubernetes 1.33, a Service cannot resolve the name of a native sidecar's port.
  ports: [{name: redleader, port: {{ $port }}, targetPort: {{ $port }}}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "redleader.metadata" (dict "context" $ "name" $name "labels" .labels) | nindent 2 }}
spec:
  selector:
    {{- /* Match all labels: two instances in one parent chart differ only in the name label. */}}
    matchLabels: {{- toYaml (merge (dict) $component (include "redleader.selectorLabels" $ | fromYaml)) | nindent 6 }}
  endpoints:
    - {port: redleader, path: /metrics, interval: {{ .interval }}}
  {{- end }}
{{- end }}
