{{/* Resource requests and limits of redleader's containers. */}}

{{/*
Adds the default resource requests, and lists them in `defaultRequests`. They are not in values.yaml, because a template
could not distinguish them from requests that the user set to the same amount. Takes the values.
*/}}
{{- define "redleader.addRequests" -}}
  {{- $added := list -}}
  {{- if and (kindIs "map" .resources) (kindIs "map" (.resources).requests) -}}
    {{- $requests := .resources.requests -}}
    {{- range $key, $default := dict "cpu" "10m" "memory" "16Mi" -}}
      {{- if not (get $requests $key | toString | trim) -}}
        {{- $_ := set $requests $key $default -}}
        {{- $added = append $added $key -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set . "defaultRequests" $added -}}
{{- end -}}

{{/*
Adds to `defaultRequests` those requests that come from the values.yaml of a chart before 0.4.0. As the user's own, they
would make a Guaranteed pod Burstable. Takes the values.

`helm upgrade --reuse-values` also keeps the old defaults under `redleader-lib`, which identifies it. The library has no
such key in your own chart, and neither has a copy of an old values.yaml. There, only the whole unchanged default
counts.
*/}}
{{- define "redleader.markOldRequests" -}}
  {{- $old := dict "requests" (dict "cpu" "10m" "memory" "16Mi") "limits" (dict "memory" "32Mi") -}}
  {{- $library := get . "redleader-lib" | default dict -}}
  {{- $isReused := deepEqual $library.resources $old -}}
  {{- $appResources := .app.resources | default dict -}}
  {{- $isCopied := and (deepEqual .resources $old) (include "redleader.isGuaranteed" $appResources) -}}

  {{- if or $isReused $isCopied -}}
    {{- $requests := (.resources | default dict).requests | default dict -}}
    {{- range $key, $request := $requests -}}
      {{- if eq (toString $request) (get $old.requests $key) -}}
        {{- $_ := set $ "defaultRequests" (append $.defaultRequests $key | uniq) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Returns the container's resources as JSON. If the app has a CPU limit, this container gets one too: otherwise the pod
would lose the Guaranteed QoS class, and a quota on limits would reject it. Takes the arguments of
`redleader.fixedResources`.
*/}}
{{- define "redleader.resources" -}}
  {{- $own := .values.resources | default dict -}}
  {{- $needsCpuLimit := and $own (not ($own.limits).cpu) ((.values.app.resources).limits).cpu -}}
  {{- if $needsCpuLimit -}}
    {{- include "redleader.fixedResources" . -}}
  {{- else -}}
    {{- toJson $own -}}
  {{- end -}}
{{- end -}}

{{/*
Returns `resources` with CPU and memory limits, as JSON. Requests that the user did not set equal the limits.
"defaultLimits" is optional. (dict "values" VALUES "defaultLimits" LIMITS)
*/}}
{{- define "redleader.fixedResources" -}}
  {{- $own := deepCopy .values.resources -}}
  {{- $userRequests := deepCopy ($own.requests | default dict) -}}
  {{- range $key := .values.defaultRequests -}}
    {{- $_ := unset $userRequests $key -}}
  {{- end -}}

  {{- /* A CPU limit below 100m would delay extends. */ -}}
  {{- $defaults := .defaultLimits | default (dict "cpu" "100m" "memory" "32Mi") -}}
  {{- $memory := ($own.limits).memory | default $userRequests.memory | default $defaults.memory -}}
  {{- $limits := dict "cpu" $defaults.cpu "memory" $memory -}}

  {{- /* Kubernetes rejects a limit below its request. */ -}}
  {{- range $key, $request := pick $userRequests "cpu" "memory" -}}
    {{- $requested := include "redleader.quantity" $request | float64 -}}
    {{- $allowed := include "redleader.quantity" (get $limits $key) | float64 -}}
    {{- if ge $requested $allowed -}}
      {{- $_ := set $limits $key $request -}}
    {{- end -}}
  {{- end -}}

  {{- $requests := mergeOverwrite (deepCopy $limits) $userRequests -}}
  {{- mergeOverwrite $own (dict "requests" $requests "limits" $limits) | toJson -}}
{{- end -}}

{{/* Converts a Kubernetes quantity to a number. An unknown form, such as a placeholder, gives 0. */}}
{{- define "redleader.quantity" -}}
  {{- $factors := dict
    "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12
    "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
  {{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
  {{- $number := toString . | trimSuffix $unit | float64 -}}
  {{- mulf $number (get $factors $unit | float64) -}}
{{- end -}}
