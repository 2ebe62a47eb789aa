{{/* RBAC can only allow patching all pods in a namespace. Admission policies narrow that; see `redleader.guard`. */}}

{{/*
Returns a policy's match constraints: (list OPERATIONS RESOURCES SELECTOR). The API server's defaults are spelled out,
because GitOps tools would otherwise report drift.
*/}}
{{- define "redleader.internal.matching" -}}
  {{- $operations := index . 0 -}}
  {{- $resources := index . 1 -}}
  {{- $selector := index . 2 -}}
  {{- $target := printf "operations: [%v], resources: [%v]" $operations $resources -}}
failurePolicy: Fail
matchConstraints:
  matchPolicy: Equivalent
  namespaceSelector: {}
  objectSelector: { {{- $selector -}} }
  resourceRules:
    - {apiGroups: [""], apiVersions: [v1], {{ $target }}, scope: Namespaced}
{{- end -}}

{{/*
Returns the policy for the service accounts that match an expression: (dict "metadata" YAML "accounts" EXPRESSION)
*/}}
{{- define "redleader.internal.limitPolicy" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{- .metadata | nindent 2 }}
spec:
  {{- include "redleader.internal.matching" (list "UPDATE" "pods, pods/status" "") | nindent 2 }}
  matchConditions:
    - {name: by-a-limited-account, expression: {{ .accounts | quote }}}
  {{- include "redleader.guard" "request.userInfo.username.split(':')[3]" | nindent 2 }}
{{- end -}}

{{/*
Matches service accounts that may not update pods. An account that may update them has its permissions for other
purposes.
*/}}
{{- define "redleader.internal.lacksOtherPermission" -}}
  {{- print
    "request.userInfo.username.startsWith('system:serviceaccount:' + request.namespace + ':') && "
    "!authorizer.group('').resource('pods').namespace(request.namespace).check('update').allowed()" -}}
{{- end -}}

{{/*
Returns the binding of a validating policy: (dict "metadata" YAML "policy" NAME). Add "namespace" to limit it to one
namespace.
*/}}
{{- define "redleader.internal.binding" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{- .metadata | nindent 2 }}
spec:
  policyName: {{ .policy | quote }}
  validationActions: [Deny]
  {{- with .namespace }}
    {{- $selector := printf "{matchLabels: {kubernetes.io/metadata.name: %s}}" (quote .) }}
  matchResources: {matchPolicy: Equivalent, objectSelector: {}, namespaceSelector: {{ $selector }}}
  {{- end }}
{{- end -}}

{{/*
Returns an RBAC rule that marks a Role's subjects for the named policy, so that the permission and its restriction are
granted and revoked together.
*/}}
{{- define "redleader.internal.mark" }}
# A marker for an admission policy. It grants nothing: no pod can have this name.
- {apiGroups: [""], resources: [pods], resourceNames: ["limited-by:{{ . }}"], verbs: [update]}
{{- end -}}

{{/* Matches the service accounts that are marked for the named policy. */}}
{{- define "redleader.internal.markedAccounts" -}}
  {{- $isMarked := printf
    "authorizer.group('').resource('pods').namespace(request.namespace).name('limited-by:%s').check('update').allowed()"
    . -}}
  {{- printf "%s && %s" (include "redleader.internal.lacksOtherPermission" .) $isMarked -}}
{{- end -}}

{{/* Returns the policy and binding for marked accounts. Takes the same arguments as `redleader.internal.binding`. */}}
{{- define "redleader.internal.limitMarked" -}}
  {{- $accounts := include "redleader.internal.markedAccounts" .policy -}}
  {{- include "redleader.internal.limitPolicy" (dict "metadata" .metadata "accounts" $accounts) }}
  {{- include "redleader.internal.binding" . }}
{{- end -}}

{{/*
Like `redleader.internal.limitMarked`, but as a persistent hook, because Helm creates Roles before policies. Takes
"context" instead of "metadata". Helm deletes a hook before it runs it again, so the hook runs once per chart version,
and the chart needs an ordinary policy to cover that gap.
*/}}
{{- define "redleader.internal.limitFirst" -}}
  {{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "-10" -}}
  {{- $metadata := include "redleader.metadata"
    (dict "context" .context "name" .policy "global" true "annotations" $hook) -}}

  {{- $isDue := false -}}
  {{- range $kind := list "ValidatingAdmissionPolicy" "ValidatingAdmissionPolicyBinding" -}}
    {{- $installed := lookup "admissionregistration.k8s.io/v1" $kind "" $.policy -}}
    {{- $version := $installed | dig "metadata" "labels" "helm.sh/chart" "" -}}
    {{- $isDue = or $isDue (ne $version (get (fromYaml $metadata).labels "helm.sh/chart")) -}}
  {{- end -}}

  {{- if $isDue -}}
    {{- include "redleader.internal.limitMarked" (set . "metadata" $metadata) -}}
  {{- end -}}
{{- end -}}
