{{- include "redleader.values" . -}}
{{- $mark := "" -}}
{{- if and .Values.admissionPolicy.enabled (include "redleader.internal.publishes" .) }}
  {{- $namespace := .Release.Namespace }}
  {{- /* The policy is cluster-scoped. Namespace names contain no dot, so this name is unique per release. */}}
  {{- $name := printf "redleader-%s.%s" $namespace (include "redleader.fullname" .) }}
  {{- $metadata := include "redleader.metadata" (dict "context" . "name" $name "global" true) }}

  {{- $user := printf "system:serviceaccount:%s:%s" $namespace (include "redleader.serviceAccountName" .) }}
  {{- $accounts := printf "request.userInfo.username == %s" (toJson $user) }}
  {{- include "redleader.internal.limitPolicy" (dict "metadata" $metadata "accounts" $accounts) }}
  {{- include "redleader.internal.binding" (dict "metadata" $metadata "policy" $name "namespace" $namespace) }}

  {{- if .Values.rbac.create }}
    {{- $firstPolicy := print "first." $name }}
    {{- $mark = include "redleader.internal.mark" $firstPolicy }}
    {{- include "redleader.internal.limitFirst" (dict "context" . "policy" $firstPolicy "namespace" $namespace) }}
  {{- end }}
---
{{- end }}

{{- include "redleader.internal.accessWith" (dict "context" . "extraRules" $mark) }}
