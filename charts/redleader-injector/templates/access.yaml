{{- /*
Lets the listed service accounts set role labels. An admission policy limits that permission to the labels.
*/ -}}
{{- $label := dict "context" . "mode" "label" -}}
{{- include "redleader.internal.addContext" $label -}}
{{- $metadata := include "redleader-injector.kept" (list . "redleader-roles") -}}

{{- include "redleader.internal.limitFirst" (dict "context" . "policy" "first.redleader-roles") }}
{{- $marked := include "redleader.internal.markedAccounts" "first.redleader-roles" }}
{{- include "redleader.internal.limitPolicy" (dict "metadata" $metadata "accounts" $marked) }}

{{- range $namespace, $names := include "redleader-injector.accounts" . | fromJson }}
  {{- $bindingMetadata := include "redleader-injector.kept" (list $ (print "redleader-roles." $namespace)) }}
  {{- include "redleader.internal.binding"
    (dict "metadata" $bindingMetadata "policy" "redleader-roles" "namespace" $namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
  namespace: {{ $namespace | quote }}
  {{- $mark := include "redleader.internal.mark" "first.redleader-roles" }}
  {{- $rules := print (include "redleader.internal.rules" $label) $mark }}
rules: {{- $rules | trim | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
  namespace: {{ $namespace | quote }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: redleader-roles}
  {{- $subjects := list }}
  {{- range $name := $names }}
    {{- $subjects = append $subjects (dict "kind" "ServiceAccount" "name" $name "namespace" $namespace) }}
  {{- end }}
subjects: {{- toYaml $subjects | nindent 2 }}
{{- end }}
