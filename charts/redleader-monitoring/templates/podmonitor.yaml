{{- include "redleader.values" . -}}
{{- $name := include "redleader-monitoring.fullname" . -}}
{{- $labels := .Values.podMonitor.labels | default .Values.rules.labels -}}
{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name "labels" $labels) | nindent 2 }}
spec:
  namespaceSelector: {any: true}
  selector: {matchExpressions: [{key: redleader.dev/workload, operator: Exists}]}
  # By name, because `redleader inject` chooses a number that the app does not use.
  podMetricsEndpoints: [{port: redleader, path: /metrics, interval: 15s}]
{{- end }}

{{- if .Values.podMonitor.chartPods }}
  {{- $name = printf "%s-chart-pods" $name }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name "labels" $labels) | nindent 2 }}
spec:
  namespaceSelector: {any: true}
  # An alias of the chart changes the name label, so it is the port's name that excludes the replicas of other apps.
  selector:
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [replica]}
      # The pods of `redleader inject` and of the injector have their own PodMonitors.
      - {key: redleader.dev/workload, operator: DoesNotExist}
      - {key: redleader.dev/inject, operator: DoesNotExist}
  podMetricsEndpoints: [{port: redleader, path: /metrics, interval: 15s}]
{{- end }}
