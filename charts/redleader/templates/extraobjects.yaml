{{- include "redleader.values" . -}}
{{- range .Values.extraObjects }}
---
{{ include "redleader.internal.evaluated" (dict "context" $ "value" .) }}
{{- end }}
