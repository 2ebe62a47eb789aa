{{- include "redleader.values" . -}}
{{- $hasStandbys := or (kindIs "invalid" .Values.replicas) (gt (int64 .Values.replicas) 1) -}}
{{- $isEnabled := .Values.pdb.enabled -}}
{{- if kindIs "invalid" $isEnabled -}}
  {{- $isEnabled = and (not (include "redleader.internal.isGated" .)) $hasStandbys -}}
{{- end -}}

{{- if $isEnabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "redleader.metadata" (dict "context" . "name" (include "redleader.fullname" .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  # An unhealthy pod must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "redleader.selectorLabels" . | nindent 6 }}
{{- end }}
