{{- /* Redis nodes need no permissions, so a release with only those needs no admission policy either. */ -}}
{{- if not (include "redleader.internal.isNodesOnly" .) }}
  {{- include "redleader.internal.access" (dict "context" . "marksAccount" false) }}
{{- end }}
