{{- $hookPod := dict "context" . "name" (printf "%s-test" (include "redleader.fullname" .)) "hook" "test" -}}
{{- if .Values.rbac.create }}
  {{- $_ := set $hookPod "rules" (include "redleader.internal.waitRules" .) }}
  {{- include "redleader.internal.hookAccess" $hookPod }}
---
{{- end }}
# Checks that a replica of this revision leads and is Ready, and that every Redis node is healthy.
apiVersion: v1
kind: Pod
metadata: {{- include "redleader.internal.hookMetadata" (set $hookPod "isPod" true) | nindent 2 }}
spec:
  {{- include "redleader.internal.hookPodSpec" $hookPod | nindent 2 }}
  initContainers:
    {{- $arguments := include "redleader.internal.waitArguments" . | fromJsonArray }}
    {{- $wait := dict "context" . "pod" $hookPod "name" "leader" "args" $arguments }}
    - {{ include "redleader.internal.hookContainer" $wait | nindent 6 | trim }}
  containers:
    {{- $status := dict "context" . "pod" dict "name" "redleader" "args" (list "status") }}
    - {{ include "redleader.internal.hookContainer" $status | nindent 6 | trim }}
