{{- $redleader := pick . "Values" "Release" "Chart" "Capabilities" -}}
{{- include "my-app.redleader" $redleader -}}
{{ include "redleader.access" $redleader }}
