{{- include "redleader.values" . -}}
{{- with include "redleader.internal.ports" . | fromJsonArray }}
  {{- $metadata := dict
    "context" $
    "name" (include "redleader.hostName" $)
    "labels" $.Values.service.labels
    "annotations" $.Values.service.annotations }}

  {{- if include "redleader.servesOnAll" $ }}
# Connections go to every Ready replica, whether or not it leads.
  {{- else if $.Values.proxy.enabled }}
# New connections go to the leader's proxy port. A former leader forwards the requests that still reach it.
  {{- else }}
# New connections go to the leader. Open connections stay with a former leader until the app closes them.
  {{- end }}
apiVersion: v1
kind: Service
metadata: {{- include "redleader.metadata" $metadata | nindent 2 }}
spec:
  type: {{ $.Values.service.type }}
  {{- with $.Values.service.spec }}
    {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "redleader.selectorLabels" $ | nindent 4 }}
    {{- if include "redleader.selectsRole" $ }}
    redleader.dev/role: leader
    {{- end }}
  ports: {{- include "redleader.internal.servicePorts" . | trim | nindent 4 }}
{{- end }}
