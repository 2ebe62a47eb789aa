{{- include "redleader.values" . -}}
{{- if include "redleader.internal.ownNodes" . }}
  {{- $name := include "redleader.internal.nodesName" . }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
data:
  # The settings are part of the script, because pods of an earlier revision run it too when their container restarts.
  start: |
    server={{ .Values.nodes.command | squote }}
    secret={{ include "redleader.internal.passwordSecret" . | squote }}
    repairs_data={{ not .Values.nodes.persistence.enabled }}
    {{- .Files.Get "files/start-redis.sh" | trim | nindent 4 }}
{{- end }}
