{{/* Update strategies. With `rolloutHandover`, a rollout keeps the old leader until a new pod's app is ready. */}}

{{/*
Returns a Deployment's update strategy. If only the leader is Ready, a new pod cannot become Ready while the old one
leads. The rollout therefore stops all old pods, or with 99%, which is rounded down, all but the leader until it has
handed over. Standbys that never become Ready are not a failure, so the progress deadline is disabled (2147483647).
*/}}
{{- define "redleader.rollout" -}}
  {{- $onlyLeaderReady := include "redleader.internal.onlyLeaderReady" . -}}
  {{- if .Values.strategy }}
strategy: {{- toYaml .Values.strategy | nindent 2 }}
  {{- else if $onlyLeaderReady }}
    {{- $maxUnavailable := ternary "100%" "99%" (empty (include "redleader.internal.awaitsHandover" .)) }}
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
  {{- if include "redleader.internal.handsOver" . -}}
    {{- fail (print "rolloutHandover " (include "redleader.internal.handoverNeedsDeployment" .)) -}}
  {{- end -}}
podManagementPolicy: Parallel
  {{- if include "redleader.internal.onlyLeaderReady" . }}
updateStrategy: {type: OnDelete}
  {{- end }}
{{- end -}}

{{/* True if the replicas have a revision. In the modes `label` and `all`, a rollout waits for the new pods anyway. */}}
{{- define "redleader.internal.handsOver" -}}
  {{- if and (include "redleader.internal.isGated" .) .Values.rolloutHandover -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if this rollout waits for the leader's handover, which a running leader without a revision never makes. */}}
{{- define "redleader.internal.awaitsHandover" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- if and (include "redleader.internal.handsOver" .) (or (not $running.name) $running.hasRevision) -}}
    true
  {{- end -}}
{{- end -}}
