{{/* The sidecar for workloads that our charts do not render. Its settings are kept separate from the container. */}}

{{/*
Builds a context for the other templates by merging a chart's values over this library's defaults. It renders nothing,
and adds the result to its argument: (dict "context" CONTEXT "mode" MODE)
*/}}
{{- define "redleader.internal.addContext" -}}
  {{- include "redleader.values" .context -}}
  {{- $given := omit .context.Values "redleader-lib" -}}
  {{- $defaults := index .context.Values "redleader-lib" | deepCopy -}}
  {{- $values := mergeOverwrite $defaults (deepCopy $given) -}}

  {{- $_ := set $values "mode" .mode -}}
  {{- $_ := set $values "nodes" (dict "enabled" false) -}}
  {{- $_ := set $values "proxy" (dict "enabled" false) -}}
  {{- /* The caller sets the lock name or the Lease name for each pod. */}}
  {{- $_ := set $values "lock" "of-each-pod" -}}
  {{- $_ := set $values.lease "name" "of-each-pod" -}}

  {{- /* For these values, null means omit instead of use the default. */}}
  {{- range $key := list "resources" "securityContext" -}}
    {{- $_ := set $values $key (get $given $key) -}}
  {{- end -}}

  {{- $_ := set . "Values" $values -}}
  {{- range $key := list "Release" "Chart" "Capabilities" "RedleaderChecked" -}}
    {{- $_ := set $ $key (get $.context $key) -}}
  {{- end -}}
  {{- /* The release has no running workload whose mode or lock could be compared. */}}
  {{- $_ := set . "RedleaderRunning" "{}" -}}
{{- end -}}

{{/*
Returns JSON with `container`, `volumes` and `settings`. `settings` holds the environment variables that are the same in
every pod; they are removed from `container`.
*/}}
{{- define "redleader.internal.sidecarParts" -}}
  {{- $container := include "redleader.sidecar" . | fromYamlArray | first -}}

  {{- $settings := dict -}}
  {{- $perPod := list -}}
  {{- range $container.env -}}
    {{- if hasKey . "valueFrom" -}}
      {{- $perPod = append $perPod . -}}
    {{- else -}}
      {{- $_ := set $settings .name .value -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := unset $settings "REDLEADER_LOCK" -}}
  {{- $_ := set $container "env" $perPod -}}

  {{- $volumes := include "redleader.volumes" . | fromYamlArray -}}
  {{- dict "container" $container "volumes" $volumes "settings" $settings | toJson -}}
{{- end -}}
