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
  {{- if include "redleader.internal.staysReady" . }}
- apiGroups: [""]
  resources: [services]
  verbs: [list]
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
  {{- $account := include "redleader.serviceAccountName" . -}}
  {{- $rules := include "redleader.internal.rules" . -}}

  {{- if include "redleader.internal.restrictsPatches" . }}
    {{- include "redleader.internal.checkAdmissionPolicy" . }}
    {{- template "redleader.internal.lookUpPolicy" . }}
    {{- $rules = print $rules (include "redleader.internal.mark" (include "redleader.internal.policyName" .)) }}
    {{- include "redleader.internal.releasePolicy" . }}
---
  {{- end }}

  {{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "redleader.metadata" (dict
    "context" .
    "name" $account
    "labels" .Values.serviceAccount.labels
    "annotations" .Values.serviceAccount.annotations) | nindent 2 }}
# Only the container that calls the API server mounts a token.
automountServiceAccountToken: false
---
  {{- end }}

  {{- with include "redleader.internal.lease" . -}}
    {{- $rules = print $rules (include "redleader.internal.leaseRules" (list . "get" "watch" "update")) -}}
  {{- end -}}
  {{- with .Values.rbac.rules -}}
    {{- $rules = printf "%s\n%s" $rules (toYaml .) -}}
  {{- end -}}

  {{- if and .Values.rbac.create (trim $rules) }}
    {{- $name := include "redleader.fullname" . -}}
    {{- $metadata := include "redleader.metadata" (dict "context" . "name" $name) -}}
    {{- include "redleader.internal.role"
      (dict "context" . "name" $name "metadata" $metadata "account" $account "rules" $rules) }}
    {{- include "redleader.internal.trialRole" (dict "context" . "rules" $rules) }}
  {{- end }}
{{- end -}}

{{/*
Returns a hook with an unbound copy of the Role, if a namespace's role `admin` may not grant its rules. Helm would
otherwise start the pods without their Role. The API server's error lists the permissions that the installer lacks.
(dict "context" CONTEXT "rules" YAML)
*/}}
{{- define "redleader.internal.trialRole" -}}
  {{- $remedy := "" -}}
  {{- if include "redleader.internal.publishesCondition" .context -}}
    {{- $remedy = "get-these-permissions-or-set-publish.condition-false-outside-mode-gate." -}}
  {{- else if .context.Values.rbac.rules -}}
    {{- $remedy = "get-these-permissions-or-change-rbac.rules." -}}
  {{- end -}}

  {{- if $remedy }}
    {{- $name := print $remedy (include "redleader.fullname" .context) }}
    {{- $hook := include "redleader.internal.trialHook" .context | fromYaml }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "redleader.metadata" (dict "context" .context "name" $name "annotations" $hook) | nindent 2 }}
rules: {{- .rules | trim | nindent 2 }}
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
