{{- include "redleader.values" . -}}
{{- $rules := deepCopy .Values.rules }}
{{- if $rules.enabled }}
  {{- include "redleader-monitoring.complete" (dict "context" . "section" $rules) }}
  {{- $_ := set $rules "file" (.Files.Get "files/rules.yaml") }}
  {{- include "redleader-monitoring.checkRules" $rules }}
  {{- include "redleader.internal.prometheusRule" $rules }}
{{- end }}
