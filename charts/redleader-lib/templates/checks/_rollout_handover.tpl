{{/* Checks of the value `rolloutHandover`. */}}

{{/* Rejects the values with which a rollout would hang, or hand over to a pod that does not become Ready. */}}
{{- define "redleader.internal.checkHandover" -}}
  {{- if include "redleader.internal.handsOver" . -}}
    {{- with include "redleader.internal.handoverObstacle" . -}}
      {{- fail (print (ternary "rolloutHandover " "gated sets rolloutHandover, which " (empty $.Values.gated)) .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Returns the reason why these values cannot have `rolloutHandover`, with its remedy, or nothing if they can. */}}
{{- define "redleader.internal.handoverObstacle" -}}
  {{- $app := .Values.app -}}
  {{- $detect := include "redleader.internal.detect" . -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $unsupported := (include "redleader.internal.sidecarProbes" . | fromJson).unsupported -}}
  {{- if .Values.lease.enabled -}}
    cannot be used with lease.enabled, because a Lease has no list of standbys: use mode label, or Redis nodes
  {{- else if .Values.wrap.enabled -}}
    cannot be used with wrap.enabled, because a standby has no running app that could be ready: leave it out
  {{- else if .Values.strategy -}}
    sets the Deployment's strategy itself: remove the value strategy
  {{- else if has "StatefulSet" (list (.Values.workload).kind $running.kind) -}}
    {{- include "redleader.internal.handoverNeedsDeployment" . -}}
  {{- else if not $detect -}}
    needs appReady.detect, which finds the ready standbys: set it to true
  {{- else if not (and $app.image (or (ne $detect "on") $app.readinessProbe $app.startupProbe)) -}}
    cannot tell when the app is ready: set app.image, and app.port or app.readinessProbe
  {{- else if gt (int64 .Values.replicas) 100 -}}
    works with at most 100 replicas, above which a rollout waits for two Ready pods: lower replicas
  {{- else if and .Values.extraContainers (not (include "redleader.internal.readsPod" .)) -}}
    cannot see the readiness of extraContainers in mode readiness: set publish.label, or use mode gate
  {{- else if $unsupported -}}
    {{- $key := first $unsupported | trimPrefix "app." -}}
    {{- with include "redleader.internal.unknownProbePort" (dict "context" . "key" $key) -}}
      cannot run app.{{ $key }}, because it {{ . }}
    {{- else -}}
      cannot run app.{{ $key }} in mode readiness: set publish.label, use mode gate,
      {{- " or use httpGet or tcpSocket on a port of the app" }}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- define "redleader.internal.handoverNeedsDeployment" -}}
  needs a Deployment, because a StatefulSet starts no pod alongside the one that it replaces: use mode label
{{- end -}}
