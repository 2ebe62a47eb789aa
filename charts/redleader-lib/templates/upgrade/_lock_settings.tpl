{{/* Reads contenders. A contender is a replica's copy of the settings that all replicas must agree on. */}}

{{/*
Returns the contender for a container's `env` list, as JSON. Values that are only known in the cluster, such as those
from a Secret, are omitted. Fields:
  lock             the lock name
  list, lease      the node list, or the Lease
  ttl, quarantine  in milliseconds
  margin           the clock margin, in percent
*/}}
{{- define "redleader.internal.contender" -}}
  {{- $unknown := "?" -}}
  {{- $env := dict "REDLEADER_TTL" "8s" "REDLEADER_CLOCK_MARGIN" "10%" "REDLEADER_QUARANTINE" "" -}}
  {{- range $variable := . -}}
    {{- $value := $variable.value | default "" | toString -}}
    {{- $_ := set $env $variable.name (ternary $unknown $value (hasKey $variable "valueFrom")) -}}
  {{- end -}}

  {{- $contender := dict -}}
  {{- range $name, $field := dict "REDLEADER_LOCK" "lock" "REDLEADER_REDIS" "list" "REDLEADER_LEASE" "lease" -}}
    {{- $value := get $env $name -}}
    {{- if and $value (ne $value $unknown) -}}
      {{- $_ := set $contender $field $value -}}
    {{- end -}}
  {{- end -}}
  {{- with $urls := $contender.list -}}
    {{- $_ := set $contender "list" (include "redleader.internal.listOf" $urls) -}}
  {{- end -}}

  {{- $timing := list $env.REDLEADER_TTL $env.REDLEADER_CLOCK_MARGIN $env.REDLEADER_QUARANTINE -}}
  {{- if not (has $unknown $timing) -}}
    {{- $ttl := include "redleader.internal.milliseconds" $env.REDLEADER_TTL | int64 -}}
    {{- $margin := trimSuffix "%" $env.REDLEADER_CLOCK_MARGIN | float64 -}}
    {{- $quarantine := include "redleader.internal.covering" (dict "ttl" $ttl "margin" $margin) | int64 -}}
    {{- with $given := $env.REDLEADER_QUARANTINE -}}
      {{- $quarantine = include "redleader.internal.milliseconds" $given | int64 -}}
    {{- end -}}

    {{- $_ := set $contender "ttl" $ttl -}}
    {{- $_ := set $contender "margin" $margin -}}
    {{- $_ := set $contender "quarantine" $quarantine -}}
  {{- end -}}
  {{- toJson $contender -}}
{{- end -}}

{{/* Returns `redleader.internal.contender` for a pod spec's redleader container, or {} if it has none. */}}
{{- define "redleader.internal.contenderOfPod" -}}
  {{- $env := list -}}
  {{- range $container := concat (.initContainers | default list) (.containers | default list) -}}
    {{- range $variable := $container.env -}}
      {{- if eq $variable.name "REDLEADER_LOCK" -}}
        {{- $env = $container.env -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- if $env -}}
    {{- include "redleader.internal.contender" $env -}}
  {{- else -}}
    {}
  {{- end -}}
{{- end -}}

{{/* Returns `redleader.internal.contender` for the pods that these values produce. */}}
{{- define "redleader.internal.newContender" -}}
  {{- $env := include "redleader.env" . | fromYamlArray -}}
  {{- $contender := include "redleader.internal.contender" $env -}}
  {{- include "redleader.internal.expandNamespace" (dict "text" $contender "namespace" .Release.Namespace) -}}
{{- end -}}

{{/* Returns the minimum quarantine, in milliseconds. (dict "ttl" MILLISECONDS "margin" PERCENT) */}}
{{- define "redleader.internal.covering" -}}
  {{- mulf .ttl (addf 1.0 (divf .margin 100.0)) | ceil | int64 -}}
{{- end -}}
