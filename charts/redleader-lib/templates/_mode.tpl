{{/* How requests find the leader. */}}

{{/* The mode that is given, else that of the release as it runs, else `label`. */}}
{{- define "redleader.mode" -}}{{- include "redleader.values" . -}}
{{- if .Values.mode -}}
{{- .Values.mode -}}
{{- else -}}
{{- (include "redleader.running" . | fromJson).mode | default "label" -}}
{{- end -}}
{{- end -}}

{{/*
Whether the Service selects the leader by its label. It does for one upgrade more when a release leaves mode `label`: until
the rollout has replaced them, its standbys are Ready.
*/}}
{{- define "redleader.selectsRole" -}}
{{- $modes := list (include "redleader.mode" .) (include "redleader.running" . | fromJson).mode -}}
{{- if has "label" $modes }}true{{ end -}}
{{- end -}}

{{/* Whether requests are kept from standbys: a worker under the wrapper that takes none has no use for it. */}}
{{- define "redleader.hasTraffic" -}}{{- include "redleader.values" . -}}
{{- if or (not .Values.wrap.enabled) .Values.app.port .Values.app.ports }}true{{ end -}}
{{- end -}}

{{/* Whether standbys are not Ready, so that one pod is. */}}
{{- define "redleader.onlyLeaderReady" -}}
{{- if and (include "redleader.hasTraffic" .) (ne (include "redleader.mode" .) "label") }}true{{ end -}}
{{- end -}}

{{- define "redleader.readinessGates" -}}
{{- if and (eq (include "redleader.mode" .) "gate") (include "redleader.onlyLeaderReady" .) }}
readinessGates:
  - conditionType: redleader.dev/leader
{{- end }}
{{- end -}}

{{/*
How a Deployment is replaced. Where only the leader is Ready, a new pod cannot wait for the old leader's end, and standbys
that are never Ready are no failure: a deadline of 2147483647 is none.
*/}}
{{- define "redleader.rollout" -}}
{{- $isAlone := include "redleader.onlyLeaderReady" . -}}
{{- if .Values.strategy }}
strategy: {{- toYaml .Values.strategy | nindent 2 }}
{{- else if $isAlone }}
strategy:
  type: RollingUpdate
  rollingUpdate: {maxSurge: 100%, maxUnavailable: 100%}
{{- end }}
{{- if $isAlone }}
progressDeadlineSeconds: 2147483647
{{- end }}
{{- end -}}

{{/*
The same for a StatefulSet. It updates a pod when the one before is Ready, so where only the leader is, you delete the pods
yourself after an upgrade.
*/}}
{{- define "redleader.statefulRollout" -}}
podManagementPolicy: Parallel
{{- if include "redleader.onlyLeaderReady" . }}
updateStrategy: {type: OnDelete}
{{- end }}
{{- end -}}
