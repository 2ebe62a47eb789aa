{{/* Checks of the settings for Redis nodes or a Lease. */}}

{{/* Rejects missing or conflicting settings for the Redis nodes. */}}
{{- define "redleader.internal.checkNodes" -}}
  {{- if and .Values.redis.addresses .Values.nodes.enabled -}}
    {{- fail (print
      "redis.addresses and nodes.enabled are both given: "
      "leave out the addresses to use the chart's own nodes, or set nodes.enabled to false to use yours") -}}
  {{- end -}}
  {{- if and (not .Values.redis.addresses) (not (include "redleader.internal.ownNodes" .)) -}}
    {{- fail
      "there are no nodes: list them in redis.addresses, or leave nodes.enabled unset for three of the chart's own" -}}
  {{- end -}}
  {{- if and (include "redleader.internal.ownNodes" .) (or .Values.redis.username .Values.redis.tls.enabled) -}}
    {{- fail (print
      "redis.username and redis.tls.enabled are for external Redis nodes, and redis.addresses is empty: "
      "the bundled Redis nodes have one user and no TLS") -}}
  {{- end -}}

  {{- $isTls := contains "rediss://" (include "redleader.internal.urls" . | lower) -}}
  {{- if and $isTls .Values.redis.tls.clientCertificate (not .Values.redis.tls.existingSecret) -}}
    {{- fail
      "redis.tls.clientCertificate needs redis.tls.existingSecret: the Secret with tls.crt, tls.key and ca.crt" -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects Lease settings that would be ignored by mistake: replicas would use another lock than the elector that they
replace. An explicit `enabled: false` is no mistake. (dict "lease" VALUES "given" VALUES_WITHOUT_DEFAULTS)
*/}}
{{- define "redleader.internal.checkLeaseKeys" -}}
  {{- range $key, $value := omit .lease "enabled" "name" -}}
    {{- if and $value (not (hasPrefix "x-" $key)) -}}
      {{- $message :=
        "lease.%s is not a known value: use lease.enabled and lease.name; the Lease is in the release's namespace" -}}
      {{- fail (printf $message $key) -}}
    {{- end -}}
  {{- end -}}

  {{- if and .lease.name (kindIs "invalid" .given.enabled) -}}
    {{- fail (print
      "lease.name is set without lease.enabled, so the lock would be on Redis nodes: "
      "set lease.enabled=true, or lease.enabled=false to confirm that") -}}
  {{- end -}}
{{- end -}}

{{/* Rejects values that cannot work with the Lease backend. */}}
{{- define "redleader.internal.checkLease" -}}
  {{- $redis := .Values.redis -}}
  {{- $redisOnly := dict
    "redis.addresses" $redis.addresses
    "redis.username" $redis.username
    "redis.existingSecret" $redis.existingSecret
    "redis.tls.enabled" $redis.tls.enabled
    "nodes.enabled" .Values.nodes.enabled
    "publish.lease" .Values.publish.lease -}}
  {{- range $value, $isGiven := $redisOnly -}}
    {{- if $isGiven -}}
      {{- $message := "%s is for a lock on Redis nodes, and lease.enabled puts the lock on a Lease: leave one out" -}}
      {{- fail (printf $message $value) -}}
    {{- end -}}
  {{- end -}}

  {{- if and .Values.lock (ne .Values.lock (include "redleader.internal.lease" .)) -}}
    {{- fail "lock cannot be used with lease.enabled, where the lock has the name of its Lease: use lease.name" -}}
  {{- end -}}
{{- end -}}
