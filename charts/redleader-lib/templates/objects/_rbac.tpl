{{/* The replicas' service account and RBAC permissions. */}}

{{/* Returns the minimal RBAC rules for the enabled publishers. */}}
{{- define "redleader.internal.rules" -}}
  {{- $label := include "redleader.internal.publishesLabel" . -}}
  {{- $condition := include "redleader.internal.publishesCondition" . -}}

  {{- $verbs := list -}}
  {{- if or $label $condition .Values.publish.lease -}}
    {{- $verbs = append $verbs "get" -}}
  {{- end -}}
  {{- if or $label $condition .Values.publish.deletionCost -}}
    {{- $verbs = append $verbs "watch" -}}
  {{- end -}}
  {{- if or $label .Values.publish.deletionCost -}}
    {{- $verbs = append $verbs "patch" -}}
  {{- end -}}

  {{- if $verbs }}
- apiGroups: [""]
  resources: [pods]
  verbs: {{ toJson $verbs }}
  {{- end }}
  {{- if $condition }}
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
  {{- end }}
  {{- with .Values.publish.lease }}
    {{- include "redleader.internal.leaseRules" (list . "get" "patch") }}
# Needed to find the pod's Deployment, which owns the Lease so that both are deleted together.
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get]
  {{- end }}
  {{- if .Values.publish.events }}
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
  {{- end }}
{{- end -}}

{{/* True if `redleader.internal.rules` lets the replicas patch pods or their status. */}}
{{- define "redleader.internal.patchesPods" -}}
  {{- $label := include "redleader.internal.publishesLabel" . -}}
  {{- $condition := include "redleader.internal.publishesCondition" . -}}
  {{- if or $label $condition .Values.publish.deletionCost -}}
    true
  {{- end -}}
{{- end -}}

{{/* Returns the RBAC rules for a Lease: (list NAME VERB…). RBAC cannot restrict `create` by resource name. */}}
{{- define "redleader.internal.leaseRules" }}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ first . | quote }}]
  verbs: [{{ rest . | join ", " }}]
{{- end -}}

{{/*
Returns the ServiceAccount, the Role and RoleBinding if permissions are needed, and the admission policy if they include
patching pods.
*/}}
{{- define "redleader.access" -}}
  {{- include "redleader.values" . -}}
  {{- /* The library cannot see what else uses the account. The mark exempts an account that may update all pods. */ -}}
  {{- include "redleader.internal.access" (dict "context" . "marksAccount" .Values.rbac.create) -}}
{{- end -}}

{{/*
Returns the objects of `redleader.access`: (dict "context" CONTEXT "marksAccount" BOOLEAN). The policy recognises the
service account by a mark in its Role, or else by its name.
*/}}
{{- define "redleader.internal.access" -}}
  {{- $context := .context -}}
  {{- include "redleader.values" $context -}}
  {{- $account := include "redleader.serviceAccountName" $context -}}
  {{- $rules := include "redleader.internal.rules" $context -}}

  {{- if include "redleader.internal.restrictsPatches" $context }}
    {{- include "redleader.internal.checkAdmissionPolicy" $context }}
    {{- $user := printf "system:serviceaccount:%s:%s" $context.Release.Namespace $account }}
    {{- $accounts := printf "request.userInfo.username == %s" (toJson $user) }}
    {{- if .marksAccount }}
      {{- $policy := include "redleader.internal.policyName" $context }}
      {{- $accounts = include "redleader.internal.markedAccounts" $policy }}
      {{- $rules = print $rules (include "redleader.internal.mark" $policy) }}
    {{- end }}
    {{- include "redleader.internal.releasePolicy" (dict "context" $context "accounts" $accounts) }}
---
  {{- end }}

  {{- if $context.Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "redleader.metadata" (dict
    "context" $context
    "name" $account
    "labels" $context.Values.serviceAccount.labels
    "annotations" $context.Values.serviceAccount.annotations) | nindent 2 }}
# Only the container that calls the API server mounts a token.
automountServiceAccountToken: false
---
  {{- end }}

  {{- with include "redleader.internal.lease" $context -}}
    {{- $rules = print $rules (include "redleader.internal.leaseRules" (list . "get" "watch" "update")) -}}
  {{- end -}}
  {{- with $context.Values.rbac.rules -}}
    {{- $rules = printf "%s\n%s" $rules (toYaml .) -}}
  {{- end -}}

  {{- if and $context.Values.rbac.create (trim $rules) }}
    {{- $name := include "redleader.fullname" $context -}}
    {{- $metadata := include "redleader.metadata" (dict "context" $context "name" $name) -}}
    {{- include "redleader.internal.role"
      (dict "context" $context "name" $name "metadata" $metadata "account" $account "rules" $rules) }}
  {{- end }}
{{- end -}}

{{/*
Returns a Role and its RoleBinding.
(dict "context" CONTEXT "metadata" YAML "name" NAME "account" ACCOUNT "rules" YAML)
*/}}
{{- define "redleader.internal.role" }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- .metadata | nindent 2 }}
rules: {{- .rules | trim | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- .metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .name | quote }}}
subjects:
  - {kind: ServiceAccount, name: {{ .account | quote }}, namespace: {{ .context.Release.Namespace | quote }}}
{{- end -}}
