{{- include "redleader.values" . -}}
{{- $dashboards := deepCopy .Values.dashboards }}
{{- if $dashboards.enabled }}
  {{- include "redleader-monitoring.complete" (dict "context" . "section" $dashboards) }}
  {{- include "redleader.internal.dashboards" (set $dashboards "files" .Files) }}
{{- end }}
