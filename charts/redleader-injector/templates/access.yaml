{{- /*
Lets the pods of each listed namespace set role labels. An admission policy limits that permission to the labels.
*/ -}}
{{- $label := dict "context" . "mode" "label" -}}
{{- include "redleader.addContext" $label -}}
{{- $metadata := include "redleader-injector.kept" (list . "redleader-roles") -}}

{{- include "redleader.limitFirst" (dict "context" . "policy" "first.redleader-roles") }}
{{- $accounts := include "redleader.lacksOtherPermission" . }}
{{- include "redleader.limitPolicy" (dict "metadata" $metadata "accounts" $accounts) }}

{{- range uniq .Values.namespaces }}
  {{- $bindingMetadata := include "redleader-injector.kept" (list $ (print "redleader-roles." .)) }}
  {{- include "redleader.binding" (dict "metadata" $bindingMetadata "policy" "redleader-roles" "namespace" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
  namespace: {{ . | quote }}
  {{- $rules := print (include "redleader.rules" $label) (include "redleader.mark" "first.redleader-roles") }}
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
