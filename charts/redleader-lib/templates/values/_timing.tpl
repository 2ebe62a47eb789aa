{{/* The election's timings. */}}

{{/*
Returns all timings in milliseconds as JSON, with the binary's defaults applied. Takes environment variables without the
REDLEADER_ prefix.
*/}}
{{- define "redleader.internal.timingOf" -}}
  {{- $ttl := include "redleader.internal.milliseconds" .TTL -}}
  {{- $margin := divf (mulf $ttl (trimSuffix "%" .CLOCK_MARGIN)) 100 -}}
  {{- $covering := ceil (addf $ttl $margin) -}}
  {{- $extendsPerTtl := ternary 4 5 (empty .LEASE) -}}
  {{- $timing := dict
    "validity" (subf $ttl $margin)
    "renew" (divf $ttl $extendsPerTtl)
    "node" (divf $ttl 20)
    "grace" (divf $ttl 8)
    "quarantine" $covering
    "covering" $covering -}}

  {{- $given := dict
    "ttl" .TTL
    "renew" .RENEW_EVERY
    "node" .NODE_TIMEOUT
    "grace" .GRACE
    "quarantine" .QUARANTINE
    "stop" .STOP_TIMEOUT -}}
  {{- range $key, $duration := $given -}}
    {{- if $duration -}}
      {{- $_ := set $timing $key (include "redleader.internal.milliseconds" $duration | int64) -}}
    {{- end -}}
  {{- end -}}

  {{- /* This default comes last, because it depends on the user's renewEvery. */ -}}
  {{- if and .LEASE (not .NODE_TIMEOUT) -}}
    {{- $_ := set $timing "node" (minf $timing.renew (divf $ttl 5)) -}}
  {{- end -}}
  {{- toJson $timing -}}
{{- end -}}

{{/*
Returns `redleader.internal.timingOf` for a context's values. Its grace is the binary's default; see
`redleader.internal.grace`.
*/}}
{{- define "redleader.internal.timing" -}}
  {{- include "redleader.values" . -}}
  {{- include "redleader.internal.timingOf" (dict
    "LEASE" .Values.lease.enabled
    "TTL" .Values.ttl
    "CLOCK_MARGIN" .Values.clockMargin
    "RENEW_EVERY" .Values.renewEvery
    "NODE_TIMEOUT" .Values.nodeTimeout
    "QUARANTINE" .Values.quarantine
    "STOP_TIMEOUT" .Values.stopTimeout) -}}
{{- end -}}

{{/*
Returns the configured grace, or 3 s: the kubelet probes once a second, and the result must reach every Kubernetes node
before the deadline. Returns nothing if the binary's default should apply.
*/}}
{{- define "redleader.internal.grace" -}}
  {{- $timing := include "redleader.internal.timing" . | fromJson -}}
  {{- $untilExtended := add (int64 $timing.renew) (mul 2 (int64 $timing.node)) -}}
  {{- $room := sub (int64 $timing.validity) $untilExtended -}}

  {{- if .Values.grace -}}
    {{- .Values.grace -}}
  {{- else if not (include "redleader.internal.routesToLeader" .) -}}
    {{- /* No Service has to follow a step-down. */ -}}
  {{- else if gt $room 3000 -}}
    3s
  {{- else if include "redleader.internal.onlyLeaderReady" . -}}
    {{- $minTtl := ternary "10s" "5.5s" .Values.lease.enabled -}}
    {{- $message := print
      "mode %s keeps a grace of 3s, so that no two pods are Ready together, and ttl %s leaves no room for it: "
      "raise ttl above %s, or further if you have raised clockMargin, renewEvery or nodeTimeout; "
      "or use mode label, or set grace yourself and accept a moment with two Ready pods "
      "when a leader is partitioned" -}}
    {{- fail (printf $message (include "redleader.internal.mode" .) .Values.ttl $minTtl) -}}
  {{- end -}}
{{- end -}}

{{/*
Returns the time for which a resigning leader keeps the lock after it announces its step-down, so that the Service can
update. It allows one second for the kubelet's probe (if the Service follows readiness), one for kube-proxy, and a
margin. In mode `label`, the proxy needs no delay, because the former leader stays in the Service and forwards requests.
Gated pods keep theirs with the proxy, so that two pods are not Ready together.
*/}}
{{- define "redleader.internal.handoverDelay" -}}
  {{- if .Values.handoverDelay -}}
    {{- .Values.handoverDelay -}}
  {{- else if include "redleader.internal.onlyLeaderReady" . -}}
    3s
  {{- else if or .Values.proxy.enabled (not (include "redleader.internal.routesToLeader" .)) -}}
    0s
  {{- else -}}
    1500ms
  {{- end -}}
{{- end -}}

{{/*
Returns the seconds after its start until a bundled Redis node can vote (SPECIFICATION.md, rules 2, 9 and 29). Its
quarantine begins when the leader's next extend reaches it, and is longer if it is the only node. A test compares the
result with the binary's timing.
*/}}
{{- define "redleader.internal.secondsToVote" -}}
  {{- $timing := include "redleader.internal.timing" . | fromJson -}}
  {{- $factor := ternary 1.5 1.0 (eq (int .Values.nodes.count) 1) -}}
  {{- $quarantine := mulf $timing.quarantine $factor | ceil | int64 -}}
  {{- include "redleader.internal.wholeSeconds" (add $quarantine (int64 $timing.renew)) -}}
{{- end -}}
