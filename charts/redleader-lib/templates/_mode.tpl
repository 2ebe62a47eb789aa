{{/* Routing modes, which determine the replicas that get requests. */}}

{{/* Returns the configured mode, or else the running release's mode, or else `label`. */}}
{{- define "redleader.mode" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.mode -}}
    {{- .Values.mode -}}
  {{- else -}}
    {{- (include "redleader.running" . | fromJson).mode | default "label" -}}
  {{- end -}}
{{- end -}}

{{/* True in the modes that keep standbys out of the Service by their readiness. */}}
{{- define "redleader.isGated" -}}
  {{- if has (include "redleader.mode" .) (list "readiness" "gate") -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if every replica gets requests, and only the app's background work follows the leader. */}}
{{- define "redleader.servesOnAll" -}}
  {{- if eq (include "redleader.mode" .) "all" -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if the new or the running pods are in mode `label`. */}}
{{- define "redleader.isOrLeavesLabelMode" -}}
  {{- $modes := list (include "redleader.mode" .) (include "redleader.running" . | fromJson).mode -}}
  {{- if has "label" $modes -}}
    true
  {{- end -}}
{{- end -}}

{{/*
True if the Service selects the leader by label. It stays true for the upgrade from mode `label` to a gated mode,
because the old standbys are Ready until the rollout replaces them. In mode `all`, they may have requests at once.
*/}}
{{- define "redleader.selectsRole" -}}
  {{- if and (include "redleader.isOrLeavesLabelMode" .) (not (include "redleader.servesOnAll" .)) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if standbys must be kept from receiving requests. A wrapped worker without ports receives none. */}}
{{- define "redleader.routesToLeader" -}}
  {{- include "redleader.values" . -}}
  {{- $getsRequests := or (not .Values.wrap.enabled) .Values.app.port .Values.app.ports -}}
  {{- if and $getsRequests (not (include "redleader.servesOnAll" .)) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if only the leader is Ready. */}}
{{- define "redleader.onlyLeaderReady" -}}
  {{- if and (include "redleader.routesToLeader" .) (include "redleader.isGated" .) -}}
    true
  {{- end -}}
{{- end -}}

{{/* Returns the pod's `readinessGates`, which only mode `gate` needs. */}}
{{- define "redleader.readinessGates" -}}
  {{- if and (eq (include "redleader.mode" .) "gate") (include "redleader.onlyLeaderReady" .) }}
readinessGates:
  - conditionType: redleader.dev/leader
  {{- end }}
{{- end -}}

{{/*
Returns a Deployment's update strategy. If only the leader is Ready, a new pod cannot become Ready while the old one
leads. The rollout therefore stops all old pods, or with 99%, which is rounded down, all but the leader until it has
handed over. Standbys that never become Ready are not a failure, so the progress deadline is disabled (2147483647).
*/}}
{{- define "redleader.rollout" -}}
  {{- $onlyLeaderReady := include "redleader.onlyLeaderReady" . -}}
  {{- if .Values.strategy }}
strategy: {{- toYaml .Values.strategy | nindent 2 }}
  {{- else if $onlyLeaderReady }}
    {{- $maxUnavailable := ternary "100%" "99%" (empty (include "redleader.awaitsHandover" .)) }}
strategy:
  type: RollingUpdate
  rollingUpdate: {maxSurge: 100%, maxUnavailable: {{ $maxUnavailable }}}
  {{- end }}

  {{- if $onlyLeaderReady }}
progressDeadlineSeconds: 2147483647
  {{- end }}
{{- end -}}

{{/*
Returns a StatefulSet's update strategy. A rolling update waits for each pod to become Ready, so if only the leader is
Ready, you must delete the pods yourself after an upgrade.
*/}}
{{- define "redleader.statefulRollout" -}}
  {{- if include "redleader.handsOver" . -}}
    {{- fail (print "rolloutHandover " (include "redleader.handoverNeedsDeployment" .)) -}}
  {{- end -}}
podManagementPolicy: Parallel
  {{- if include "redleader.onlyLeaderReady" . }}
updateStrategy: {type: OnDelete}
  {{- end }}
{{- end -}}
