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

Helm creates the Role before the policy, and keeps it if the policy is forbidden. The hook fails first in that case.
*/}}
{{- define "redleader.internal.releasePolicy" -}}
  {{- $name := include "redleader.internal.policyName" . -}}
  {{- include "redleader.internal.boundPolicy" (dict "context" . "name" $name) -}}

  {{- if not .RedleaderHasPolicy -}}
    {{- /* The API server prints this name if the hook is forbidden. */ -}}
    {{- $trial := print "allow-this-or-use-mode-all.admissionpolicy.enabled-false-is-unsafe." $name -}}
    {{- $hook := include "redleader.internal.trialHook" . | fromYaml -}}
    {{- include "redleader.internal.boundPolicy" (dict "context" . "name" $trial "annotations" $hook) -}}
  {{- end -}}
{{- end -}}

{{/*
Returns the annotations of a hook that fails before Helm creates anything else. Helm deletes it at once, because an
uninstall would leave it behind.
*/}}
{{- define "redleader.internal.trialHook" -}}
helm.sh/hook: pre-install,pre-upgrade
helm.sh/hook-weight: "-10"
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{/*
Returns a policy and its binding: (dict "context" CONTEXT "name" NAME), and optionally "annotations". The binding names
no namespace, because a tool such as Kustomize can move the other objects to another one.
*/}}
{{- define "redleader.internal.boundPolicy" -}}
  {{- $metadata := include "redleader.metadata"
    (dict "context" .context "name" .name "global" true "annotations" .annotations) -}}
  {{- $accounts := include "redleader.internal.restrictedAccounts" .context -}}
  {{- include "redleader.internal.limitPolicy" (dict "metadata" $metadata "accounts" $accounts) -}}
  {{- include "redleader.internal.binding" (dict "metadata" $metadata "policy" .name) -}}
{{- end -}}

{{/*
Matches the pods' service account by the mark in the release's Role, which also holds in another namespace or under
another name. The account's name counts too, unless your chart's app may use it for more than redleader.
*/}}
{{- define "redleader.internal.restrictedAccounts" -}}
  {{- $expressions := list -}}
  {{- if or .Values.ownsPodSpec (not .Values.rbac.create) -}}
    {{- $user := printf "system:serviceaccount:%s:%s" .Release.Namespace (include "redleader.serviceAccountName" .) -}}
    {{- $expressions = append $expressions (printf "request.userInfo.username == %s" (toJson $user)) -}}
  {{- end -}}
  {{- if .Values.rbac.create -}}
    {{- $marked := include "redleader.internal.markedAccounts" (include "redleader.internal.policyName" .) -}}
    {{- $expressions = append $expressions $marked -}}
  {{- end -}}
  {{- join " || " $expressions -}}
{{- end -}}

{{/*
Sets `RedleaderHasPolicy` in the context if the release's policy and its binding exist.

A forbidden lookup aborts Helm, which then prints the name of the template that contains it, and that of each enclosing
`include`. The name is therefore the message, and callers use `template`, which Helm leaves out.
*/}}
{{- define "redleader.internal.lookUpPolicy" -}}
  {{- $api := "admissionregistration.k8s.io/v1" -}}
  {{- $query := dict "api" $api "name" (include "redleader.internal.policyName" .) -}}
  {{- $isFound := true -}}
  {{- range $kind := list "ValidatingAdmissionPolicy" "ValidatingAdmissionPolicyBinding" -}}
    {{- $_ := set $query "kind" $kind -}}
    {{- if include "redleader.internal.publishesCondition" $ -}}
      {{- template "redleader: have a cluster admin install this, which needs to manage admission policies and to patch pods/status; or set mode=all without publish.* if every replica may serve; or, unsafely, set admissionPolicy.enabled=false and publish.condition=false to let the pods patch any pod" $query -}}
    {{- else -}}
      {{- template "redleader: have a cluster admin install this, which needs to manage admission policies; or set mode=all if every replica may serve; or, unsafely, set admissionPolicy.enabled=false to let the pods patch any pod" $query -}}
    {{- end -}}
    {{- $isFound = and $isFound (not (empty $query.found)) -}}
  {{- end -}}
  {{- $_ := set . "RedleaderHasPolicy" $isFound -}}
{{- end -}}

{{- define "redleader: have a cluster admin install this, which needs to manage admission policies and to patch pods/status; or set mode=all without publish.* if every replica may serve; or, unsafely, set admissionPolicy.enabled=false and publish.condition=false to let the pods patch any pod" -}}
  {{- $_ := lookup .api .kind "" .name | set . "found" -}}
{{- end -}}

{{- define "redleader: have a cluster admin install this, which needs to manage admission policies; or set mode=all if every replica may serve; or, unsafely, set admissionPolicy.enabled=false to let the pods patch any pod" -}}
  {{- $_ := lookup .api .kind "" .name | set . "found" -}}
{{- end -}}
