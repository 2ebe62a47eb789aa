{{/*
One-off pods for hooks and `helm test`, which the values `errands.*` configure. These templates take
  (dict "context" CONTEXT "name" NAME "hook" HOOK "rules" RULES)
where RULES are the pod's RBAC rules as YAML. A pod without rules gets no service account of its own.
The optional key "annotations" applies to all of the hook's objects.
*/}}

{{/*
Returns the labels that select hook pods. The component keeps its released name, which users' NetworkPolicies may
select. Takes the context.
*/}}
{{- define "redleader.internal.hookPodLabels" -}}
app.kubernetes.io/name: {{ include "redleader.internal.labelValue" .Chart.Name | quote }}
app.kubernetes.io/instance: {{ include "redleader.internal.labelValue" .Release.Name | quote }}
app.kubernetes.io/component: errand
{{- end -}}

{{/* Returns a hook's metadata. "isPod" adds the pod labels and annotations, and "weight" sets the hook weight. */}}
{{- define "redleader.internal.hookMetadata" -}}
  {{- $hook := dict
    "helm.sh/hook" .hook
    "helm.sh/hook-weight" (.weight | default "0")
    "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
  {{- /*
  Only the RBAC objects have a weight, and they have no log. Flux's helm-controller crashes on this annotation if the
  hook fails (fluxcd/helm-controller#1562). Unlike Helm's command, it embeds Helm without a Git commit.
  */ -}}
  {{- if and (not .weight) .context.Capabilities.HelmVersion.GitCommit -}}
    {{- $_ := set $hook "helm.sh/hook-output-log-policy" "hook-failed" -}}
  {{- end -}}

  {{- $pod := dict -}}
  {{- if .isPod -}}
    {{- $pod = include "redleader.internal.hookPodMetadata" .context | fromYaml -}}
  {{- end -}}

  {{- $annotations := include "redleader.internal.overlay" (list $pod.annotations $hook .annotations) | fromYaml -}}
  {{- include "redleader.metadata"
    (dict "context" .context "name" .name "labels" $pod.labels "annotations" $annotations) -}}
{{- end -}}

{{/* Returns a hook pod's labels and annotations. Takes the context. */}}
{{- define "redleader.internal.hookPodMetadata" -}}
  {{- $values := .Values.errands | default dict -}}
  {{- $labels := include "redleader.internal.hookPodLabels" . | fromYaml -}}
  {{- include "redleader.internal.podMetadata" (dict "context" . "values" $values "labels" $labels) -}}
{{- end -}}

{{/*
Returns the ServiceAccount, Role and RoleBinding. They are hooks too, created before the pod and deleted with it.
*/}}
{{- define "redleader.internal.hookAccess" -}}
  {{- $hook := merge (dict "weight" "-5") (omit . "context") (dict "context" .context) -}}
  {{- $metadata := include "redleader.internal.hookMetadata" $hook -}}

  {{- if .context.Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
  {{- end }}

  {{- $account := include "redleader.internal.hookAccount" . }}
  {{- include "redleader.internal.role"
    (dict "context" .context "name" .name "account" $account "rules" .rules "metadata" $metadata) }}
{{- end -}}

{{/* Returns the name of the service account that gets the hook's RBAC rules. */}}
{{- define "redleader.internal.hookAccount" -}}
  {{- ternary .name (include "redleader.serviceAccountName" .context) .context.Values.serviceAccount.create -}}
{{- end -}}

{{/* Returns a hook's Job without its containers. "seconds" is the Job's deadline. */}}
{{- define "redleader.internal.hookJob" -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "redleader.internal.hookMetadata" . | nindent 2 }}
spec:
  # Retry after an eviction, but not after the command has failed or timed out.
  backoffLimit: 2
  podFailurePolicy:
    rules: [{action: FailJob, onExitCodes: {operator: In, values: [1]}}]
  activeDeadlineSeconds: {{ .seconds }}
  # Keep a failed Job for a while, for debugging.
  ttlSecondsAfterFinished: 600
  template:
    metadata: {{- include "redleader.internal.hookPodMetadata" .context | nindent 6 }}
    spec: {{- include "redleader.internal.hookPodSpec" . | nindent 6 }}
{{- end -}}

{{/* Returns the pod spec without containers. "withoutRedis" marks a pod that does not connect to the Redis nodes. */}}
{{- define "redleader.internal.hookPodSpec" -}}
restartPolicy: Never
  {{- $hasToken := or .rules .context.Values.lease.enabled }}
  {{- if .rules }}
serviceAccountName: {{ include "redleader.internal.hookAccount" . | quote }}
  {{- else if $hasToken }}
    {{- /* A pod without its own RBAC rules reads the Lease with the replicas' service account. */}}
serviceAccountName: {{ include "redleader.serviceAccountName" .context | quote }}
  {{- end }}
automountServiceAccountToken: false
{{ include "redleader.internal.podSettings" (dict "context" .context "values" .context.Values) }}

  {{- $volumes := "" }}
  {{- if not .withoutRedis }}
    {{- $volumes = include "redleader.nodesVolumes" .context }}
  {{- end }}
  {{- if $hasToken }}
    {{- $volumes = print $volumes "\n" (include "redleader.internal.tokenVolume" .context) }}
  {{- end }}
  {{- with trim $volumes }}
volumes: {{- . | nindent 2 }}
  {{- end }}

  {{- /* The replicas' anti-affinity is not copied: it would exclude every Kubernetes node that runs a replica. */}}
  {{- with (.context.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}

{{/*
Returns a container that connects to the backend: (dict "context" CONTEXT "pod" POD "name" NAME "args" ARGUMENTS)
*/}}
{{- define "redleader.internal.hookContainer" -}}
name: {{ .name }}
{{ include "redleader.internal.imageLines" (dict "context" .context "runsProxy" false) }}
args: {{- toJson .args | nindent 2 }}

  {{- $namespaceField := dict "fieldRef" (dict "fieldPath" "metadata.namespace") }}
  {{- $namespace := dict "name" "POD_NAMESPACE" "valueFrom" $namespaceField }}
  {{- $backendEnv := include "redleader.nodesEnv" .context | fromYamlArray }}
  {{- $envLayers := list (list $namespace) $backendEnv .context.Values.extraEnv }}
env: {{- include "redleader.mergedEnv" $envLayers | trim | nindent 2 }}

  {{- $mounts := include "redleader.nodesMounts" .context }}
  {{- if or .pod.rules .context.Values.lease.enabled }}
    {{- $mounts = print $mounts "\n" (include "redleader.internal.tokenMount" .context) }}
  {{- end }}
  {{- with trim $mounts }}
volumeMounts: {{- . | nindent 2 }}
  {{- end }}
{{- end -}}
