{{/* The admission policy of one release of the redleader chart or of a chart that uses the library. */}}

{{/* True if the release has the policy. That is the default if its Role lets the pods patch pods. */}}
{{- define "redleader.internal.restrictsPatches" -}}
  {{- $choice := .Values.admissionPolicy.enabled -}}
  {{- $isEnabled := ternary .Values.rbac.create $choice (kindIs "invalid" $choice) -}}
  {{- if and $isEnabled (include "redleader.internal.patchesPods" .) -}}
    true
  {{- end -}}
{{- end -}}

{{/* Returns the name of the policy, which is cluster-scoped. It is unique, because a namespace's name has no dot. */}}
{{- define "redleader.internal.policyName" -}}
  {{- printf "redleader-%s.%s" .Release.Namespace (include "redleader.fullname" .) -}}
{{- end -}}

{{/*
Returns the policy and its binding, and a hook that tries them out if they are new.
(dict "context" CONTEXT "accounts" EXPRESSION)

Helm creates the Role before the policy, and keeps it if the policy is forbidden. The hook fails first in that case.
Helm deletes it at once, because an uninstall would leave it behind.
*/}}
{{- define "redleader.internal.releasePolicy" -}}
  {{- $name := include "redleader.internal.policyName" .context -}}
  {{- include "redleader.internal.namespacePolicy" (dict "context" .context "accounts" .accounts "name" $name) -}}

  {{- $isInstalled := include
    "redleader: allow admission policies, or set admissionPolicy.enabled=false to let the pods patch any pod" $name -}}
  {{- if not $isInstalled -}}
    {{- /* The API server prints this name if the hook is forbidden. */ -}}
    {{- $trial := print "allow-this-or-set-admissionpolicy.enabled-false-to-let-the-pods-patch-any-pod." $name -}}
    {{- $hook := dict
      "helm.sh/hook" "pre-install,pre-upgrade"
      "helm.sh/hook-weight" "-10"
      "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
    {{- include "redleader.internal.namespacePolicy"
      (dict "context" .context "accounts" .accounts "name" $trial "annotations" $hook) -}}
  {{- end -}}
{{- end -}}

{{/*
Returns a policy, and its binding to the release's namespace.
(dict "context" CONTEXT "accounts" EXPRESSION "name" NAME), and optionally "annotations".
*/}}
{{- define "redleader.internal.namespacePolicy" -}}
  {{- $metadata := include "redleader.metadata"
    (dict "context" .context "name" .name "global" true "annotations" .annotations) -}}
  {{- include "redleader.internal.limitPolicy" (dict "metadata" $metadata "accounts" .accounts) -}}
  {{- include "redleader.internal.binding"
    (dict "metadata" $metadata "policy" .name "namespace" .context.Release.Namespace) -}}
{{- end -}}

{{/* True if the named policy and its binding exist. Helm prints this template's name if a lookup is forbidden. */}}
{{- define "redleader: allow admission policies, or set admissionPolicy.enabled=false to let the pods patch any pod" -}}
  {{- $policy := lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicy" "" . -}}
  {{- $binding := lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicyBinding" "" . -}}
  {{- if and $policy $binding -}}
    true
  {{- end -}}
{{- end -}}
