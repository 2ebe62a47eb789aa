{{/* Routing modes, which determine the replicas that get requests. */}}

{{/*
Returns the configured mode. Only a chart that renders the Service to match has a default, and its release keeps its
mode.
*/}}
{{- define "redleader.internal.mode" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.mode -}}
    {{- .Values.mode -}}
  {{- else if .Values.defaultMode -}}
    {{- (include "redleader.internal.running" . | fromJson).mode | default .Values.defaultMode -}}
  {{- else -}}
    {{- $message := print
      "mode is required in redleader's values: set it to label if your Service selects redleader.dev/role: leader, "
      "to readiness or gate if only the leader may be Ready, or to all if every replica serves" -}}
    {{- with (include "redleader.internal.running" . | fromJson).mode -}}
      {{- $message = printf "%s; the running pods have mode %s" $message . -}}
    {{- end -}}
    {{- fail $message -}}
  {{- end -}}
{{- end -}}

{{/* Sets the values that `gated` stands for, and rejects those that contradict it. Takes the values. */}}
{{- define "redleader.internal.applyGated" -}}
  {{- $contradictions := list -}}
  {{- if and .mode (ne .mode "readiness") -}}
    {{- $contradictions = append $contradictions (print "mode=" .mode) -}}
  {{- end -}}
  {{- range $name, $value := dict "publish.label" .publish.label "rolloutHandover" .rolloutHandover -}}
    {{- if eq (toString $value) "false" -}}
      {{- $contradictions = append $contradictions (print $name "=false") -}}
    {{- end -}}
  {{- end -}}
  {{- with $contradictions -}}
    {{- fail (print "gated sets mode readiness, publish.label and rolloutHandover: remove " (join " and " .)
      ", or remove gated and set those values one by one") -}}
  {{- end -}}

  {{- $_ := set . "mode" "readiness" -}}
  {{- $_ := set . "rolloutHandover" true -}}
  {{- $_ := set .publish "label" true -}}
  {{- /* A namespace admin cannot grant the condition's RBAC permission, and turns it off. */ -}}
  {{- if kindIs "invalid" .publish.condition -}}
    {{- $_ := set .publish "condition" true -}}
  {{- end -}}
{{- end -}}

{{/* True if a former leader may stay Ready until its successor is. The sidecar first checks the Services. */}}
{{- define "redleader.internal.staysReady" -}}
  {{- if .Values.gated -}}
    {{- $proxied := include "redleader.internal.proxiedPorts" . | fromJsonArray -}}
    {{- if and $proxied (eq (len $proxied) (include "redleader.internal.ports" . | fromJsonArray | len)) -}}
      true
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* True in the modes that keep standbys out of the Service by their readiness. */}}
{{- define "redleader.internal.isGated" -}}
  {{- if has (include "redleader.internal.mode" .) (list "readiness" "gate") -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if every replica gets requests, and only the app's background work follows the leader. */}}
{{- define "redleader.servesOnAll" -}}
  {{- if eq (include "redleader.internal.mode" .) "all" -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if the new or the running pods are in mode `label`. */}}
{{- define "redleader.internal.isOrLeavesLabelMode" -}}
  {{- $modes := list (include "redleader.internal.mode" .) (include "redleader.internal.running" . | fromJson).mode -}}
  {{- if has "label" $modes -}}
    true
  {{- end -}}
{{- end -}}

{{/*
True if the Service selects the leader by label. It stays true for the upgrade from mode `label` to a gated mode,
because the old standbys are Ready until the rollout replaces them. In mode `all`, they may have requests at once.
*/}}
{{- define "redleader.selectsRole" -}}
  {{- if and (include "redleader.internal.isOrLeavesLabelMode" .) (not (include "redleader.servesOnAll" .)) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if standbys must be kept from receiving requests. A wrapped worker without ports receives none. */}}
{{- define "redleader.internal.routesToLeader" -}}
  {{- include "redleader.values" . -}}
  {{- $getsRequests := or (not .Values.wrap.enabled) .Values.app.port .Values.app.ports -}}
  {{- if and $getsRequests (not (include "redleader.servesOnAll" .)) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if only the leader is Ready. */}}
{{- define "redleader.internal.onlyLeaderReady" -}}
  {{- if and (include "redleader.internal.routesToLeader" .) (include "redleader.internal.isGated" .) -}}
    true
  {{- end -}}
{{- end -}}
