{{/* Redis nodes: either bundled with the chart or external. */}}

{{/* True if the chart bundles the Redis nodes. */}}
{{- define "redleader.ownNodes" -}}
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
{{- define "redleader.urls" -}}
  {{- $urls := list -}}
  {{- if include "redleader.ownNodes" . -}}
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
{{- define "redleader.listOf" -}}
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
{{- define "redleader.list" -}}
  {{- with include "redleader.urls" . -}}
    {{- include "redleader.listOf" . -}}
  {{- end -}}
{{- end -}}

{{/* Returns the name of the Secret with the Redis password, if there is one. */}}
{{- define "redleader.passwordSecret" -}}
  {{- if include "redleader.ownNodes" . -}}
    {{- .Values.nodes.existingSecret | default (printf "%s-nodes" (include "redleader.hostName" .)) -}}
  {{- else -}}
    {{- /* A missing value would render as "<no value>", which counts as true. */ -}}
    {{- .Values.redis.existingSecret | default "" -}}
  {{- end -}}
{{- end -}}

{{/* Returns the name of the Secret with the private CA and client certificate, if the nodes use TLS. */}}
{{- define "redleader.tlsSecret" -}}
  {{- if contains "rediss://" (include "redleader.urls" . | lower) -}}
    {{- .Values.redis.tls.existingSecret | default "" -}}
  {{- end -}}
{{- end -}}

{{/* Returns the password's key in `redleader.passwordSecret`. */}}
{{- define "redleader.passwordKey" -}}
  {{- ternary "password" .Values.redis.existingSecretKey (ne (include "redleader.ownNodes" .) "") -}}
{{- end -}}

{{/*
Returns the backend's environment variables, for every container and hook that connects to it. Each of them also needs
`redleader.nodesMounts` and `redleader.nodesVolumes`.
*/}}
{{- define "redleader.nodesEnv" -}}
- name: REDLEADER_LOCK
  value: {{ include "redleader.lock" . | quote }}
- name: {{ ternary "REDLEADER_LEASE" "REDLEADER_REDIS" .Values.lease.enabled }}
  value: {{ include "redleader.lease" . | default (include "redleader.urls" .) | quote }}
  {{- with .Values.redis.username }}
- name: REDLEADER_REDIS_USERNAME
  value: {{ . | quote }}
  {{- end }}
  {{- if include "redleader.passwordSecret" . }}
- name: REDLEADER_REDIS_PASSWORD_FILE
  value: /run/redleader/redis/{{ include "redleader.passwordKey" . }}
  {{- end }}
  {{- if include "redleader.tlsSecret" . }}
- name: REDLEADER_REDIS_CA_FILE
  value: /run/redleader/tls/ca.crt
    {{- if .Values.redis.tls.clientCertificate }}
- name: REDLEADER_REDIS_CERT_FILE
  value: /run/redleader/tls/tls.crt
- name: REDLEADER_REDIS_KEY_FILE
  value: /run/redleader/tls/tls.key
    {{- end }}
  {{- end }}
- name: REDLEADER_TTL
  value: {{ .Values.ttl | quote }}
- name: REDLEADER_CLOCK_MARGIN
  value: {{ .Values.clockMargin | quote }}

  {{- $optional := dict
    "NODE_TIMEOUT" .Values.nodeTimeout
    "QUARANTINE" .Values.quarantine
    "CONNECT_TIMEOUT" .Values.connectTimeout }}
  {{- range $variable, $value := $optional }}
    {{- if $value }}
- name: REDLEADER_{{ $variable }}
  value: {{ $value | quote }}
    {{- end }}
  {{- end }}
{{- end -}}

{{/* Returns the volume mounts for the Redis password and TLS files. */}}
{{- define "redleader.nodesMounts" -}}
  {{- if include "redleader.passwordSecret" . }}
- {name: redleader-redis, mountPath: /run/redleader/redis, readOnly: true}
  {{- end }}
  {{- if include "redleader.tlsSecret" . }}
- {name: redleader-tls, mountPath: /run/redleader/tls, readOnly: true}
  {{- end }}
{{- end -}}

{{/* Returns the volumes for the Redis password and TLS files. */}}
{{- define "redleader.nodesVolumes" -}}
  {{- if include "redleader.passwordSecret" . }}
    {{- $key := include "redleader.passwordKey" . }}
- name: redleader-redis
  secret:
    secretName: {{ include "redleader.passwordSecret" . | quote }}
    items: [{key: {{ quote $key }}, path: {{ quote $key }}}]
    defaultMode: 0444
  {{- end }}
  {{- if include "redleader.tlsSecret" . }}
- name: redleader-tls
  secret: {secretName: {{ include "redleader.tlsSecret" . | quote }}, defaultMode: 0444}
  {{- end }}
{{- end -}}
