{{/* The environment variables of the publishers. */}}

{{/* Returns the environment variables that enable the publishers. */}}
{{- define "redleader.internal.publishEnv" -}}
  {{- if include "redleader.internal.publishesLabel" . }}
- {name: REDLEADER_KUBE_LABEL, value: "on"}
  {{- end }}
  {{- if include "redleader.internal.publishesCondition" . }}
- {name: REDLEADER_KUBE_CONDITION, value: "on"}
  {{- end }}
  {{- if include "redleader.internal.staysReady" . }}
- {name: REDLEADER_KUBE_STAY_READY, value: "on"}
  {{- end }}
  {{- with .Values.publish.lease }}
- {name: REDLEADER_KUBE_LEASE, value: {{ . | quote }}}
  {{- end }}
  {{- if .Values.publish.events }}
- {name: REDLEADER_KUBE_EVENTS, value: "on"}
  {{- end }}

  {{- /* The label already has the RBAC permissions that the deletion cost needs, so that is its default. */}}
  {{- $cost := .Values.publish.deletionCost }}
  {{- if ternary (include "redleader.internal.publishesLabel" .) $cost (kindIs "invalid" $cost) }}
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
