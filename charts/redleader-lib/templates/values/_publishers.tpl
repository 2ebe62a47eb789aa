{{/* Publishing leadership through the API server. A mode enables the publisher that it depends on. */}}

{{/*
True if the replicas set the role label on their pods. They keep it for the upgrade that leaves mode `label`, because
the Service still selects it, or does so again after a rollback.
*/}}
{{- define "redleader.internal.publishesLabel" -}}
  {{- if or .Values.publish.label (include "redleader.internal.isOrLeavesLabelMode" .) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if the replicas set the leader condition on their pods. */}}
{{- define "redleader.internal.publishesCondition" -}}
  {{- if or .Values.publish.condition (eq (include "redleader.internal.mode" .) "gate") -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if the mode enables a publisher, whose RBAC permissions let a replica read its pod. */}}
{{- define "redleader.internal.modeReadsPod" -}}
  {{- if has (include "redleader.internal.mode" .) (list "label" "gate") -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if a replica with these values reads its pod's status, also after the next upgrade. */}}
{{- define "redleader.internal.readsPod" -}}
  {{- if or .Values.publish.label .Values.publish.condition (include "redleader.internal.modeReadsPod" .) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if any publisher is enabled. */}}
{{- define "redleader.internal.publishes" -}}
  {{- $label := include "redleader.internal.publishesLabel" . -}}
  {{- $condition := include "redleader.internal.publishesCondition" . -}}
  {{- if or $label $condition .Values.publish.lease .Values.publish.events .Values.publish.deletionCost -}}
    true
  {{- end -}}
{{- end -}}
