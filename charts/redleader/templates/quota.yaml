{{- include "redleader.values" . -}}
{{- /*
A ResourceQuota rejects the pods but not their Deployment, so an install would time out without showing the cause.
*/}}
{{- if and .Release.IsInstall .Values.wait.enabled }}{{ include "redleader: allow listing resourcequotas and limitranges, or set wait.enabled=false" . }}{{ end }}

{{- /* Helm prints this name if a lookup is forbidden. */}}
{{- define "redleader: allow listing resourcequotas and limitranges, or set wait.enabled=false" }}
{{- $containers := dict "resources" (include "redleader.resources" (dict "values" .Values) | fromJson) }}
{{- if .Values.app.image }}{{ $_ := set $containers "app.resources" .Values.app.resources }}{{ end }}
{{- if include "redleader.ownNodes" . }}{{ $_ := set $containers "nodes.resources" .Values.nodes.resources }}{{ end }}
{{- range $key := list "initContainers" "extraContainers" }}
  {{- range $at, $container := get $.Values $key | default list }}{{ $_ := set $containers (printf "%s[%d].resources" $key $at) .resources }}{{ end }}
{{- end }}
{{- range $quota := (lookup "v1" "ResourceQuota" .Release.Namespace "").items }}
  {{- $defaults := dict }}
  {{- range (lookup "v1" "LimitRange" $.Release.Namespace "").items }}
    {{- range .spec.limits }}{{ $defaults = merge $defaults (dict "limits" (.default | default dict) "requests" (.defaultRequest | default dict)) }}{{ end }}
  {{- end }}
  {{- $missing := list }}
  {{- range $counted, $_ := pick (.spec.hard | default dict) "cpu" "memory" "requests.cpu" "requests.memory" "limits.cpu" "limits.memory" }}
    {{- $bound := ternary "limits" "requests" (hasPrefix "limits." $counted) }}
    {{- $resource := splitList "." $counted | last }}
    {{- range $key, $given := $containers }}
      {{- /* The request defaults to the limit. */}}
      {{- $known := include "redleader.overlay" (list ($given).limits (index ($given | default dict) $bound) (index $defaults $bound)) | fromYaml }}
      {{- if not (hasKey $known $resource) }}{{ $missing = append $missing (printf "%s.%s.%s" $key $bound $resource) }}{{ end }}
    {{- end }}
  {{- end }}
  {{- if and $missing (not (or .spec.scopes .spec.scopeSelector ($.Values.podSpec).resources)) }}
    {{- fail (printf "the ResourceQuota %s would reject the pods: set %s" .metadata.name (uniq $missing | join ", ")) }}
  {{- end }}
{{- end }}
{{- end }}
