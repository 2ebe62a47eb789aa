{{- include "redleader.values" . -}}
{{- if .Values.monitoring.dashboards.enabled }}
  {{- $name := include "redleader.fullname" . }}
  {{- include "redleader.internal.dashboards" (dict
    "context" .
    "name" $name
    "owner" (printf "%s/%s" .Release.Namespace $name)
    "files" (index .Subcharts "redleader-files").Files
    "labels" (dict "grafana_dashboard" "1")
    "folder" "redleader"
    "folderAnnotation" "grafana_folder") }}
{{- end }}
