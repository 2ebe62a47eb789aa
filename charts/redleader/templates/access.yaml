{{- /* Redis nodes need no permissions, so a release with only those needs no admission policy either. */ -}}
{{- if not (include "redleader.internal.isNodesOnly" .) }}
  {{- template "redleader.access" . }}
{{- end }}
