{{- /*
Lets the pods of each listed namespace set role labels. An admission policy limits that permission to the labels.
*/ -}}
{{- $label := dict "context" . "mode" "label" -}}
{{- include "redleader.internal.addContext" $label -}}
{{- $metadata := include "redleader-injector.kept" (list . "redleader-roles") -}}

{{- include "redleader.internal.limitFirst" (dict "context" . "policy" "first.redleader-roles") }}
{{- $accounts := include "redleader.internal.lacksOtherPermission" . }}
{{- include "redleader.internal.limitPolicy" (dict "metadata" $metadata "accounts" $accounts) }}

{{- range uniq .Values.namespaces }}
  {{- $bindingMetadata := include "redleader-injector.kept" (list $ (print "redleader-roles." .)) }}
  {{- include "redleader.internal.binding"
    (dict "metadata" $bindingMetadata "policy" "redleader-roles" "namespace" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
  namespace: {{ . | quote }}
  {{- $mark := include "redleader.internal.mark" "first.redleader-roles" }}
  {{- $rules := print (include "redleader.internal.rules" $label) $mark }}
rules: {{- $rules | trim | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
  namespace: {{ . | quote }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: redleader-roles}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: {{ printf "system:serviceaccounts:%s" . | quote }}}
{{- end }}
