{{/* The sidecar for workloads that our charts do not render. Its settings are kept separate from the container. */}}

{{/*
Builds a context for the other templates by merging a chart's values over this library's defaults. It renders nothing,
and adds the result to its argument: (dict "context" CONTEXT "mode" MODE)
*/}}
{{- define "redleader.addContext" -}}{{- include "redleader.values" .context -}}
{{- $own := omit .context.Values "redleader-lib" -}}
{{- $all := mergeOverwrite (index .context.Values "redleader-lib" | deepCopy) (deepCopy $own) -}}
{{- $_ := set $all "mode" .mode -}}
{{- $_ := set $all "nodes" (dict "enabled" false) -}}
{{- $_ := set $all "proxy" (dict "enabled" false) -}}
{{- /* The caller sets the Lease name for each pod. */}}
{{- $_ := set $all.lease "name" "of-each-pod" -}}
{{- /* For these values, null means omit instead of use the default. */}}
{{- range $key := list "resources" "securityContext" }}{{ $_ := set $all $key (get $own $key) }}{{ end -}}
{{- $_ := set . "Values" $all -}}
{{- range list "Release" "Chart" "Capabilities" "RedleaderChecked" }}{{ $_ := set $ . (get $.context .) }}{{ end -}}
{{- /* The release has no running workload whose mode or lock could be compared. */}}
{{- $_ := set . "RedleaderRunning" "{}" -}}
{{- end -}}

{{/*
Returns JSON with `container`, `volumes` and `settings`. `settings` holds the environment variables that are the same in
every pod; they are removed from `container`.
*/}}
{{- define "redleader.apart" -}}
{{- $container := include "redleader.sidecar" . | fromYamlArray | first -}}
{{- $settings := dict -}}{{- $fields := list -}}
{{- range $container.env -}}
{{- if hasKey . "valueFrom" }}{{ $fields = append $fields . }}{{ else }}{{ $_ := set $settings .name .value }}{{ end -}}
{{- end -}}
{{- $_ := unset $settings "REDLEADER_LOCK" -}}
{{- $_ := set $container "env" $fields -}}
{{- dict "container" $container "volumes" (include "redleader.volumes" . | fromYamlArray) "settings" $settings | toJson -}}
{{- end -}}
