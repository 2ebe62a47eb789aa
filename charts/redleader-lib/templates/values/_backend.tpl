{{/* The backend: a Lease, or Redis nodes that are either bundled with the chart or external. */}}

{{/* Returns the Lease's name, or nothing with the Redis backend. */}}
{{- define "redleader.internal.lease" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.lease.enabled -}}
    {{- .Values.lease.name | default (include "redleader.fullname" .) -}}
  {{- end -}}
{{- end -}}

{{/* True if the chart bundles the Redis nodes. */}}
{{- define "redleader.internal.ownNodes" -}}
  {{- include "redleader.values" . -}}
  {{- if kindIs "invalid" .Values.nodes.enabled -}}
    {{- if not (or .Values.redis.addresses .Values.lease.enabled) -}}
      true
    {{- end -}}
  {{- else if .Values.nodes.enabled -}}
    true
  {{- end -}}
{{- end -}}

{{/*
Returns the node URLs, separated by commas. Each bundled node has a Service whose IP outlives the pod, so a stale DNS
entry cannot cost a vote.
*/}}
{{- define "redleader.internal.urls" -}}
  {{- $urls := list -}}
  {{- if include "redleader.internal.ownNodes" . -}}
    {{- $name := include "redleader.hostName" . -}}
    {{- range until (int .Values.nodes.count) -}}
      {{- $urls = append $urls (printf "redis://%s-node-%d:6379" $name .) -}}
    {{- end -}}
  {{- else -}}
    {{- $scheme := ternary "rediss" "redis" .Values.redis.tls.enabled -}}
    {{- range $address := .Values.redis.addresses -}}
      {{- if contains "://" $address -}}
        {{- $urls = append $urls (regexReplaceAll "^(?i)valkey" $address "redis") -}}
      {{- else -}}
        {{- $urls = append $urls (printf "%s://%s" $scheme $address) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- join "," $urls -}}
{{- end -}}

{{/* Normalizes a list of URLs for comparison: host:port/db, sorted. */}}
{{- define "redleader.internal.listOf" -}}
  {{- $names := list -}}
  {{- range splitList "," . -}}
    {{- $rest := regexReplaceAll "^[a-z]+://([^@/]*@)?" (lower .) "" -}}
    {{- $name := regexReplaceAll "[/?].*$" $rest "" -}}
    {{- if not (regexMatch ":[0-9]+$" $name) -}}
      {{- $name = printf "%s:6379" $name -}}
    {{- end -}}
    {{- $db := regexFind "/[0-9]+" $rest | default "/0" -}}
    {{- $names = append $names (printf "%s%s" $name $db) -}}
  {{- end -}}
  {{- join "," (sortAlpha $names) -}}
{{- end -}}

{{/* Returns the normalized node list, or nothing if there are no Redis nodes. */}}
{{- define "redleader.internal.list" -}}
  {{- with include "redleader.internal.urls" . -}}
    {{- include "redleader.internal.listOf" . -}}
  {{- end -}}
{{- end -}}

{{/* Returns the name of the Secret with the Redis password, if there is one. */}}
{{- define "redleader.internal.passwordSecret" -}}
  {{- if include "redleader.internal.ownNodes" . -}}
    {{- .Values.nodes.existingSecret | default (printf "%s-nodes" (include "redleader.hostName" .)) -}}
  {{- else -}}
    {{- /* A missing value would render as "<no value>", which counts as true. */ -}}
    {{- .Values.redis.existingSecret | default "" -}}
  {{- end -}}
{{- end -}}

{{/* Returns the name of the Secret with the private CA and client certificate, if the nodes use TLS. */}}
{{- define "redleader.internal.tlsSecret" -}}
  {{- if contains "rediss://" (include "redleader.internal.urls" . | lower) -}}
    {{- .Values.redis.tls.existingSecret | default "" -}}
  {{- end -}}
{{- end -}}

{{/* Returns the password's key in `redleader.internal.passwordSecret`. */}}
{{- define "redleader.internal.passwordKey" -}}
  {{- ternary "password" .Values.redis.existingSecretKey (ne (include "redleader.internal.ownNodes" .) "") -}}
{{- end -}}
