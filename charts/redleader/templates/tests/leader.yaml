{{- $hookPod := dict "context" . "name" (printf "%s-test" (include "redleader.fullname" .)) "hook" "test" -}}
{{- if .Values.rbac.create }}
  {{- $_ := set $hookPod "rules" (include "redleader.waitRules" .) }}
  {{- include "redleader.hookAccess" $hookPod }}
---
{{- end }}
# Checks that a replica of this revision leads and is Ready, and that every Redis node is healthy.
apiVersion: v1
kind: Pod
metadata: {{- include "redleader.hookMetadata" (set $hookPod "isPod" true) | nindent 2 }}
spec:
  {{- include "redleader.hookPodSpec" $hookPod | nindent 2 }}
  initContainers:
    {{- $arguments := include "redleader.waitArguments" . | fromJsonArray }}
    {{- $wait := dict "context" . "pod" $hookPod "name" "leader" "args" $arguments }}
    - {{ include "redleader.hookContainer" $wait | nindent 6 | trim }}
  containers:
    {{- $status := dict "context" . "pod" dict "name" "redleader" "args" (list "status") }}
    - {{ include "redleader.hookContainer" $status | nindent 6 | trim }}
