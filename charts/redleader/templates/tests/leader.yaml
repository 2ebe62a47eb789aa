{{- $hookPod := dict "context" . "name" (printf "%s-test" (include "redleader.fullname" .)) "hook" "test" -}}
{{- if include "redleader.asksForWorkload" . }}
{{- include "redleader.hookAccess" (set $hookPod "rules" (include "redleader.waitRules" .)) }}
---
{{- end }}
# Checks that a replica of this revision leads and is Ready, and that every Redis node is healthy.
apiVersion: v1
kind: Pod
metadata: {{- include "redleader.hookMetadata" (set $hookPod "isPod" true) | nindent 2 }}
spec:
  {{- include "redleader.hookPodSpec" $hookPod | nindent 2 }}
  initContainers:
    - {{ include "redleader.hookContainer" (dict "context" . "pod" $hookPod "name" "leader" "args" (include "redleader.waitArguments" . | fromJsonArray)) | nindent 6 | trim }}
  containers:
    - {{ include "redleader.hookContainer" (dict "context" . "pod" dict "name" "redleader" "args" (list "status")) | nindent 6 | trim }}
