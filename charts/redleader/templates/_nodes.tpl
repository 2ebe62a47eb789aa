{{/* The name and labels of the bundled Redis nodes, whose objects are in nodes-*.yaml. */}}

{{/* Returns the name of the StatefulSet and of the objects that all Redis nodes share. */}}
{{- define "redleader.internal.nodesName" -}}
  {{- include "redleader.hostName" . }}-nodes
{{- end -}}

{{/* Returns the labels that select the Redis pods. */}}
{{- define "redleader.internal.nodeSelectorLabels" -}}
app.kubernetes.io/name: {{ include "redleader.internal.labelValue" .Chart.Name | quote }}
app.kubernetes.io/instance: {{ include "redleader.internal.labelValue" .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end -}}
