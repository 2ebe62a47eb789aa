{{/*
One-off pods for hooks and `helm test`, which the values `errands.*` configure. These templates take
  (dict "context" CONTEXT "name" NAME "hook" HOOK "rules" RULES)
where RULES are the pod's RBAC rules as YAML. A pod without rules gets no service account of its own.
The optional key "annotations" applies to all of the hook's objects.
*/}}

{{/* The component keeps its released name, which users' NetworkPolicies may select. */}}
{{- define "redleader.hookPodLabels" -}}
app.kubernetes.io/name: {{ include "redleader.labelValue" .Chart.Name | quote }}
app.kubernetes.io/instance: {{ include "redleader.labelValue" .Release.Name | quote }}
app.kubernetes.io/component: errand
{{- end -}}

{{/* Returns a hook's metadata. "isPod" adds the pod labels and annotations, and "weight" sets the hook weight. */}}
{{- define "redleader.hookMetadata" -}}
{{- $hook := dict "helm.sh/hook" .hook "helm.sh/hook-weight" (.weight | default "0") "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
{{- if not .weight }}{{ $_ := set $hook "helm.sh/hook-output-log-policy" "hook-failed" }}{{ end -}}
{{- $pod := ternary (include "redleader.hookPodMetadata" .context | fromYaml) dict (.isPod | default false) -}}
{{- $annotations := include "redleader.overlay" (list $pod.annotations $hook .annotations) | fromYaml -}}
{{- include "redleader.metadata" (dict "context" .context "name" .name "labels" $pod.labels "annotations" $annotations) -}}
{{- end -}}

{{- define "redleader.hookPodMetadata" -}}
{{- include "redleader.podMetadata" (dict "context" . "values" (.Values.errands | default dict) "labels" (include "redleader.hookPodLabels" . | fromYaml)) -}}
{{- end -}}

{{/*
Returns the ServiceAccount, Role and RoleBinding. They are hooks too, created before the pod and deleted with it.
*/}}
{{- define "redleader.hookAccess" -}}
{{- $hook := merge (dict "weight" "-5") (omit . "context") (dict "context" .context) -}}
{{- if .context.Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "redleader.hookMetadata" $hook | nindent 2 }}
automountServiceAccountToken: false
---
{{- end }}
{{- include "redleader.role" (dict "name" .name "account" (include "redleader.hookAccount" .) "rules" .rules "metadata" (include "redleader.hookMetadata" $hook) "context" .context) }}
{{- end -}}

{{- define "redleader.hookAccount" -}}
{{- ternary .name (include "redleader.serviceAccountName" .context) .context.Values.serviceAccount.create -}}
{{- end -}}

{{/* Returns a hook's Job without its containers. "seconds" is the Job's deadline. */}}
{{- define "redleader.hookJob" -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "redleader.hookMetadata" . | nindent 2 }}
spec:
  # Retry after an eviction, but not after the command has failed or timed out.
  backoffLimit: 2
  podFailurePolicy:
    rules: [{action: FailJob, onExitCodes: {operator: In, values: [1]}}]
  activeDeadlineSeconds: {{ .seconds }}
  # Keep a failed Job for a while, for debugging.
  ttlSecondsAfterFinished: 600
  template:
    metadata: {{- include "redleader.hookPodMetadata" .context | nindent 6 }}
    spec: {{- include "redleader.hookPodSpec" . | nindent 6 }}
{{- end -}}

{{/* Returns the pod spec without containers. "withoutRedis" marks a pod that does not connect to the Redis nodes. */}}
{{- define "redleader.hookPodSpec" -}}
restartPolicy: Never
{{- /* A pod without its own RBAC rules reads the Lease with the replicas' service account. */}}
{{- $hasToken := or .rules .context.Values.lease.enabled }}
{{- if $hasToken }}
serviceAccountName: {{ ternary (include "redleader.serviceAccountName" .context) (include "redleader.hookAccount" .) (empty .rules) | quote }}
{{- end }}
automountServiceAccountToken: false
{{ include "redleader.podSettings" (dict "context" .context "values" .context.Values) }}
{{- $volumes := empty .withoutRedis | ternary (include "redleader.nodesVolumes" .context) "" }}
{{- if $hasToken }}{{ $volumes = printf "%s\n%s" $volumes (include "redleader.tokenVolume" .context) }}{{ end }}
{{- with trim $volumes }}
volumes: {{- . | nindent 2 }}
{{- end }}
{{- /*
Only node affinity is copied: the replicas' anti-affinity would exclude every Kubernetes node that runs one.
*/}}
{{- with (.context.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end -}}

{{/*
Returns a container that connects to the backend: (dict "context" CONTEXT "pod" POD "name" NAME "args" ARGUMENTS)
*/}}
{{- define "redleader.hookContainer" -}}
name: {{ .name }}
{{ include "redleader.imageLines" (dict "context" .context "runsProxy" false) }}
args: {{- toJson .args | nindent 2 }}
{{- $namespace := dict "name" "POD_NAMESPACE" "value" .context.Release.Namespace }}
env: {{- include "redleader.mergedEnv" (list (list $namespace) (include "redleader.nodesEnv" .context | fromYamlArray) .context.Values.extraEnv) | trim | nindent 2 }}
{{- $mounts := include "redleader.nodesMounts" .context -}}
{{- if or .pod.rules .context.Values.lease.enabled }}{{ $mounts = printf "%s\n%s" $mounts (include "redleader.tokenMount" .context) }}{{ end -}}
{{- with trim $mounts }}
volumeMounts: {{- . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* True if `redleader wait` can ask the API server whether the leader is Ready and belongs to this revision. */}}
{{- define "redleader.asksForWorkload" -}}
{{- if and .Values.rbac.create (not (include "redleader.isImageBefore" (dict "context" . "minor" 3))) }}true{{ end -}}
{{- end -}}

{{/*
Returns the arguments of `redleader wait`. With a custom identity, the lock holder does not identify a pod, so any
leader is accepted.
*/}}
{{- define "redleader.waitArguments" -}}
{{- $arguments := list "wait" "--timeout" .Values.wait.timeout -}}
{{- $hasIdentity := false -}}
{{- range concat (include "redleader.env" . | fromYamlArray) (.Values.app.env | default list) -}}
{{- if eq .name "REDLEADER_IDENTITY" }}{{ $hasIdentity = true }}{{ end -}}
{{- end -}}
{{- if and (include "redleader.asksForWorkload" .) (not $hasIdentity) -}}
{{- $arguments = concat $arguments (list "--workload" (printf "deployment/%s" (include "redleader.fullname" .))) -}}
{{- end -}}
{{- toJson $arguments -}}
{{- end -}}

{{- define "redleader.waitRules" -}}
{{- /* `list` only explains a stuck rollout. An installer that may not list pods has to set allReplicasStopped. */ -}}
- {apiGroups: [""], resources: [pods], verbs: [get{{ if not .Values.allReplicasStopped }}, list{{ end }}]}
- {apiGroups: [apps], resources: [replicasets], verbs: [get]}
- {apiGroups: [apps], resources: [deployments], resourceNames: [{{ include "redleader.fullname" . | quote }}], verbs: [get]}
{{- with include "redleader.lease" . }}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [{{ . | quote }}], verbs: [get]}
{{- end }}
{{- end -}}
