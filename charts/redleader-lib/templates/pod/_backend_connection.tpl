{{/* The environment variables and volumes with which a container connects to the backend. */}}

{{/*
Returns the backend's environment variables, for every container and hook that connects to it. Each of them also needs
`redleader.nodesMounts` and `redleader.nodesVolumes`.
*/}}
{{- define "redleader.nodesEnv" -}}
{{ include "redleader.internal.lockEnv" . }}
- name: {{ ternary "REDLEADER_LEASE" "REDLEADER_REDIS" .Values.lease.enabled }}
  value: {{ include "redleader.internal.lease" . | default (include "redleader.internal.urls" .) | quote }}
  {{- with .Values.redis.username }}
- name: REDLEADER_REDIS_USERNAME
  value: {{ . | quote }}
  {{- end }}
  {{- if include "redleader.internal.passwordSecret" . }}
- name: REDLEADER_REDIS_PASSWORD_FILE
  value: /run/redleader/redis/{{ include "redleader.internal.passwordKey" . }}
  {{- end }}
  {{- if include "redleader.internal.tlsSecret" . }}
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
    "ALLOW_REPLICATED_NODE" .Values.redis.allowReplicatedNode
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
  {{- if include "redleader.internal.passwordSecret" . }}
- {name: redleader-redis, mountPath: /run/redleader/redis, readOnly: true}
  {{- end }}
  {{- if include "redleader.internal.tlsSecret" . }}
- {name: redleader-tls, mountPath: /run/redleader/tls, readOnly: true}
  {{- end }}
{{- end -}}

{{/* Returns the volumes for the Redis password and TLS files. */}}
{{- define "redleader.nodesVolumes" -}}
  {{- if include "redleader.internal.passwordSecret" . }}
    {{- $key := include "redleader.internal.passwordKey" . }}
- name: redleader-redis
  secret:
    secretName: {{ include "redleader.internal.passwordSecret" . | quote }}
    items: [{key: {{ quote $key }}, path: {{ quote $key }}}]
    defaultMode: 0444
  {{- end }}
  {{- if include "redleader.internal.tlsSecret" . }}
- name: redleader-tls
  secret: {secretName: {{ include "redleader.internal.tlsSecret" . | quote }}, defaultMode: 0444}
  {{- end }}
{{- end -}}
