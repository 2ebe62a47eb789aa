{{/* RBAC can only let an account patch all pods of its namespace. Admission policies limit that, see `redleader.guard`. */}}

{{/* What a policy matches, with the API server's defaults, which tools would show as a difference: (list OPERATIONS RESOURCES SELECTOR) */}}
{{- define "redleader.matching" -}}
failurePolicy: Fail
matchConstraints:
  matchPolicy: Equivalent
  namespaceSelector: {}
  objectSelector: { {{- index . 2 -}} }
  resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [{{ index . 0 }}], resources: [{{ index . 1 }}], scope: Namespaced}
{{- end -}}

{{/* The policy for the accounts that an expression is true of: (dict "metadata" YAML "accounts" EXPRESSION) */}}
{{- define "redleader.limitPolicy" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{- .metadata | nindent 2 }}
spec:
  {{- include "redleader.matching" (list "UPDATE" "pods, pods/status" "") | nindent 2 }}
  matchConditions:
    - {name: by-a-limited-account, expression: {{ .accounts | quote }}}
  {{- include "redleader.guard" "request.userInfo.username.split(':')[3]" | nindent 2 }}
{{- end -}}

{{/* An account that may update pods has its rights for other purposes. */}}
{{- define "redleader.withoutOtherRight" -}}
request.userInfo.username.startsWith('system:serviceaccount:' + request.namespace + ':') && !authorizer.group('').resource('pods').namespace(request.namespace).check('update').allowed()
{{- end -}}

{{/* Puts a validating policy in force: (dict "metadata" YAML "policy" NAME), and "namespace" if not everywhere. */}}
{{- define "redleader.binding" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{- .metadata | nindent 2 }}
spec:
  policyName: {{ .policy | quote }}
  validationActions: [Deny]
  {{- with .namespace }}
  matchResources: {matchPolicy: Equivalent, objectSelector: {}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote . }}}}}
  {{- end }}
{{- end -}}

{{/* A rule that marks a Role's accounts for the policy of this name, so that right and limit come and go together. */}}
{{- define "redleader.mark" }}
# A mark for an admission policy. It grants nothing: no pod can have this name.
- {apiGroups: [""], resources: [pods], resourceNames: ["limited-by:{{ . }}"], verbs: [update]}
{{- end -}}

{{/* Policy and binding for the marked accounts; it takes what `redleader.binding` takes. */}}
{{- define "redleader.limitMarked" -}}
{{- $isMarked := printf "authorizer.group('').resource('pods').namespace(request.namespace).name('limited-by:%s').check('update').allowed()" .policy -}}
{{- include "redleader.limitPolicy" (dict "metadata" .metadata "accounts" (printf "%s && %s" (include "redleader.withoutOtherRight" .) $isMarked)) }}
{{- include "redleader.binding" . }}
{{- end -}}

{{/*
The same as a hook that stays, since Helm creates Roles before policies: "context" in place of "metadata". To run a hook again
is to delete it first, so that is done once for each version, and a chart has an ordinary policy for that moment.
*/}}
{{- define "redleader.limitFirst" -}}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "-10" -}}
{{- $metadata := include "redleader.metadata" (dict "context" .context "name" .policy "global" true "annotations" $hook) -}}
{{- $isDue := false -}}
{{- range list "ValidatingAdmissionPolicy" "ValidatingAdmissionPolicyBinding" -}}
{{- $version := lookup "admissionregistration.k8s.io/v1" . "" $.policy | dig "metadata" "labels" "helm.sh/chart" "" -}}
{{- $isDue = or $isDue (ne $version (get (fromYaml $metadata).labels "helm.sh/chart")) -}}
{{- end -}}
{{- if $isDue }}{{ include "redleader.limitMarked" (set . "metadata" $metadata) }}{{ end -}}
{{- end -}}
