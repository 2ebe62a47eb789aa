{{- include "redleader.values" . -}}
{{- $rules := .Values.monitoring.rules }}
{{- if $rules.enabled }}
  {{- include "redleader.internal.prometheusRule" (dict
    "context" .
    "name" (include "redleader.fullname" .)
    "file" ((index .Subcharts "redleader-files").Files.Get "rules.yaml")
    "labels" $rules.labels
    "exclude" $rules.excludeRules
    "runbookUrl" $rules.runbookUrl) }}
{{- end }}
