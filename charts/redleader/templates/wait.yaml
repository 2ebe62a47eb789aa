{{- include "redleader.values" . -}}
{{- if and .Values.wait.enabled (or (kindIs "invalid" .Values.replicas) (gt (int64 .Values.replicas) 0)) }}
{{- /*
Allow time for the pod to start: a Job that exceeds its deadline deletes the pod, and with it the error message.
*/ -}}
{{- $seconds := div (include "redleader.milliseconds" .Values.wait.timeout | int64) 1000 | add 30 | max 120 -}}
{{- $hookPod := dict "context" . "name" (printf "%s-wait" (include "redleader.fullname" .)) "hook" "post-install,post-upgrade" -}}
{{- /*
Argo CD runs this hook once the Deployment is healthy, and starts no other sync meanwhile. Without a progress deadline,
it would wait for a broken rollout for ever, and never apply the revert.
*/ -}}
{{- if include "redleader.onlyLeaderReady" . -}}
  {{- $_ := set $hookPod "annotations" (dict "argocd.argoproj.io/hook" "Skip") -}}
{{- end -}}
{{- if include "redleader.asksForWorkload" . }}
{{- include "redleader.hookAccess" (set $hookPod "rules" (include "redleader.waitRules" .)) }}
---
{{- end }}
# Waits until a replica of this revision leads and is Ready. If only the leader is Ready, `kubectl rollout status` and
# Helm 4's `--wait` cannot be used, because they wait for all replicas.
{{ include "redleader.hookJob" (set $hookPod "seconds" $seconds) }}
      containers:
        - {{ include "redleader.hookContainer" (dict "context" . "pod" $hookPod "name" "redleader" "args" (include "redleader.waitArguments" . | fromJsonArray)) | nindent 10 | trim }}
{{- end }}
