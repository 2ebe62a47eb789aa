{{/* True if the release has no app and no replicas, and only runs Redis nodes for other workloads. */}}
{{- define "redleader.internal.isNodesOnly" -}}
  {{- include "redleader.values" . -}}
  {{- $hasApp := or .Values.app.image .Values.extraContainers -}}
  {{- if and (include "redleader.internal.ownNodes" .) (not $hasApp) (eq (toString .Values.replicas) "0") -}}
    true
  {{- end -}}
{{- end -}}
