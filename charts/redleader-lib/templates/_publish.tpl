{{/* Publishing leadership through the API server. A mode enables the publisher that it depends on. */}}

{{/*
True if the replicas set the role label on their pods. They keep it for the upgrade that leaves mode `label`, because
the Service still selects it, or does so again after a rollback.
*/}}
{{- define "redleader.publishesLabel" -}}
  {{- if or .Values.publish.label (include "redleader.isOrLeavesLabelMode" .) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if the replicas set the leader condition on their pods. */}}
{{- define "redleader.publishesCondition" -}}
  {{- if or .Values.publish.condition (eq (include "redleader.mode" .) "gate") -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if the mode enables a publisher, whose RBAC permissions let a replica read its pod. */}}
{{- define "redleader.modeReadsPod" -}}
  {{- if has (include "redleader.mode" .) (list "label" "gate") -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if a replica with these values reads its pod's status, also after the next upgrade. */}}
{{- define "redleader.readsPod" -}}
  {{- if or .Values.publish.label .Values.publish.condition (include "redleader.modeReadsPod" .) -}}
    true
  {{- end -}}
{{- end -}}

{{/* True if any publisher is enabled. */}}
{{- define "redleader.publishes" -}}
  {{- $label := include "redleader.publishesLabel" . -}}
  {{- $condition := include "redleader.publishesCondition" . -}}
  {{- if or $label $condition .Values.publish.lease .Values.publish.events .Values.publish.deletionCost -}}
    true
  {{- end -}}
{{- end -}}

{{/* Returns the environment variables that enable the publishers. */}}
{{- define "redleader.publishEnv" -}}
  {{- if include "redleader.publishesLabel" . }}
- {name: REDLEADER_KUBE_LABEL, value: "on"}
  {{- end }}
  {{- if include "redleader.publishesCondition" . }}
- {name: REDLEADER_KUBE_CONDITION, value: "on"}
  {{- end }}
  {{- with .Values.publish.lease }}
- {name: REDLEADER_KUBE_LEASE, value: {{ . | quote }}}
  {{- end }}
  {{- if .Values.publish.events }}
- {name: REDLEADER_KUBE_EVENTS, value: "on"}
  {{- end }}

  {{- /* The label already has the RBAC permissions that the deletion cost needs, so that is its default. */}}
  {{- $cost := .Values.publish.deletionCost }}
  {{- if ternary (include "redleader.publishesLabel" .) $cost (kindIs "invalid" $cost) }}
- {name: REDLEADER_KUBE_DELETION_COST, value: "on"}
  {{- end }}
{{- end -}}

{{/*
Returns the environment variables for `--kube-service-selector`. The values of the labels come from the pod, because
Kustomize or a post-renderer changes them there and in the Service, but not in a string.
(dict "labels" SELECTOR_WITHOUT_ROLE "selectsRole" BOOLEAN)
*/}}
{{- define "redleader.serviceSelectorEnv" -}}
  {{- $selector := list -}}
  {{- range $index, $key := keys .labels | sortAlpha }}
    {{- /* The binary warns of an unknown name that begins with REDLEADER_. */}}
    {{- $name := print "POD_SELECTOR_LABEL_" $index }}
    {{- $selector = append $selector (printf "%s=$(%s)" $key $name) }}
- name: {{ $name }}
  valueFrom: {fieldRef: {fieldPath: {{ printf "metadata.labels['%s']" $key | quote }}}}
  {{- end }}

  {{- if .selectsRole }}
    {{- $selector = append $selector "redleader.dev/role=leader" }}
  {{- end }}
- name: REDLEADER_KUBE_SERVICE_SELECTOR
  value: {{ join "," $selector | quote }}
{{- end -}}
