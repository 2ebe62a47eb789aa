{{- include "redleader.values" . -}}
{{- $mark := "" -}}
{{- if and .Values.admissionPolicy.enabled (include "redleader.publishes" .) }}
{{- /* Of the whole cluster. A namespace has no dot, so that no two releases have one name. */}}
{{- $name := printf "redleader-%s.%s" .Release.Namespace (include "redleader.fullname" .) -}}
{{- $metadata := include "redleader.metadata" (dict "context" . "name" $name "global" true) -}}
{{- $user := printf "system:serviceaccount:%s:%s" .Release.Namespace (include "redleader.serviceAccountName" .) -}}
{{- include "redleader.limitPolicy" (dict "metadata" $metadata "accounts" (printf "request.userInfo.username == %s" (toJson $user))) }}
{{- include "redleader.binding" (dict "metadata" $metadata "policy" $name "namespace" .Release.Namespace) }}
{{- if .Values.rbac.create }}
{{- $mark = include "redleader.mark" (print "first." $name) }}
{{- include "redleader.limitFirst" (dict "context" . "policy" (print "first." $name) "namespace" .Release.Namespace) }}
{{- end }}
---
{{- end }}
{{- include "redleader.access" (set (omit . "RedleaderMark") "RedleaderMark" $mark) }}
