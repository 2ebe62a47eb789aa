{{/* Resource requests and limits with proxy.enabled. */}}

{{/*
Returns `redleader.internal.resources` with the proxy's defaults. A template cannot tell whether the memory limit of
32Mi comes from values.yaml or from the user, so it always counts as the default.
*/}}
{{- define "redleader.internal.proxyResources" -}}
  {{- $requests := dict "cpu" "100m" "memory" "32Mi" -}}
  {{- $limits := dict "cpu" "500m" "memory" "512Mi" -}}
  {{- $own := deepCopy (.Values.resources | default dict) -}}
  {{- if eq (toString ($own.limits).memory) "32Mi" -}}
    {{- $_ := set $own.limits "memory" $limits.memory -}}
  {{- end -}}

  {{- range $key := .Values.defaultRequests -}}
    {{- $limit := get ($own.limits | default dict) $key -}}
    {{- $request := get $requests $key -}}
    {{- if include "redleader.internal.isBelow" (list $limit $request) -}}
      {{- $request = $limit -}}
    {{- end -}}
    {{- $_ := set $own.requests $key $request -}}
  {{- end -}}

  {{- /* The CPU limit, if one is needed, follows a small app's limit down to the default request. */ -}}
  {{- $appCpu := ((.Values.app.resources).limits).cpu -}}
  {{- if include "redleader.internal.isBelow" (list $appCpu $limits.cpu) -}}
    {{- $isBelowRequest := include "redleader.internal.isBelow" (list $appCpu $requests.cpu) | eq "true" -}}
    {{- $_ := set $limits "cpu" (ternary $requests.cpu $appCpu $isBelowRequest) -}}
  {{- end -}}

  {{- $values := set (omit .Values "resources") "resources" $own -}}
  {{- /* Only a Guaranteed pod gains from requests as high as the limits. */ -}}
  {{- if not (include "redleader.internal.isGuaranteed" (.Values.app.resources | default dict)) -}}
    {{- $_ := set $values "defaultRequests" list -}}
  {{- end -}}
  {{- include "redleader.internal.resources" (dict "values" $values "defaultLimits" $limits) -}}
{{- end -}}
