{{- include "redleader.values" . -}}
{{- /*
A ResourceQuota rejects the pods but not their Deployment, so an install would time out without showing the cause.
*/}}
{{- if and .Release.IsInstall .Values.wait.enabled }}
  {{- include "redleader: allow listing resourcequotas and limitranges, or set wait.enabled=false" . }}
{{- end }}

{{- /* Fails if a container lacks a resource that a quota counts. Helm prints this name if a lookup is forbidden. */}}
{{- define "redleader: allow listing resourcequotas and limitranges, or set wait.enabled=false" }}
  {{- /* Each container's resources, by the name of the value that sets them. */}}
  {{- $containers := dict "resources" (include "redleader.internal.resources" (dict "values" .Values) | fromJson) }}
  {{- if .Values.app.image }}
    {{- $_ := set $containers "app.resources" .Values.app.resources }}
  {{- end }}
  {{- if include "redleader.internal.ownNodes" . }}
    {{- $_ := set $containers "nodes.resources" .Values.nodes.resources }}
  {{- end }}
  {{- range $key := list "initContainers" "extraContainers" }}
    {{- range $index, $container := get $.Values $key | default list }}
      {{- $_ := set $containers (printf "%s[%d].resources" $key $index) $container.resources }}
    {{- end }}
  {{- end }}

  {{- range $quota := (lookup "v1" "ResourceQuota" .Release.Namespace "").items }}
    {{- $defaults := dict }}
    {{- range $limitRange := (lookup "v1" "LimitRange" $.Release.Namespace "").items }}
      {{- range $limitRange.spec.limits }}
        {{- $rangeDefaults := dict "limits" (.default | default dict) "requests" (.defaultRequest | default dict) }}
        {{- $defaults = merge $defaults $rangeDefaults }}
      {{- end }}
    {{- end }}

    {{- $counted := pick ($quota.spec.hard | default dict)
      "cpu" "memory" "requests.cpu" "requests.memory" "limits.cpu" "limits.memory" }}
    {{- $missing := list }}
    {{- range $name, $_ := $counted }}
      {{- $bound := ternary "limits" "requests" (hasPrefix "limits." $name) }}
      {{- $resource := splitList "." $name | last }}
      {{- range $key, $given := $containers }}
        {{- /* The request defaults to the limit. */}}
        {{- $sources := list ($given).limits (index ($given | default dict) $bound) (index $defaults $bound) }}
        {{- $known := include "redleader.internal.overlay" $sources | fromYaml }}
        {{- if not (hasKey $known $resource) }}
          {{- $missing = append $missing (printf "%s.%s.%s" $key $bound $resource) }}
        {{- end }}
      {{- end }}
    {{- end }}

    {{- $mayBeExempt := or $quota.spec.scopes $quota.spec.scopeSelector ($.Values.podSpec).resources }}
    {{- if and $missing (not $mayBeExempt) }}
      {{- $values := uniq $missing | join ", " }}
      {{- fail (printf "the ResourceQuota %s would reject the pods: set %s" $quota.metadata.name $values) }}
    {{- end }}
  {{- end }}
{{- end }}
