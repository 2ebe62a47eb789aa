{{- include "redleader.values" . -}}
{{- range .Values.extraObjects }}
---
{{ include "redleader.evaluated" (dict "context" $ "value" .) }}
{{- end }}
