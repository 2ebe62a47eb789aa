{{- include "redleader.values" . -}}
{{- $dashboards := deepCopy .Values.dashboards }}
{{- if $dashboards.enabled }}
  {{- include "redleader-monitoring.complete" (dict "context" . "section" $dashboards) }}
  {{- include "redleader.dashboards" (set $dashboards "files" .Files) }}
{{- end }}
