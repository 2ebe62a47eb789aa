{{- include "redleader.values" . -}}
{{- $hasReplicas := gt (int64 .Values.replicas) 0 -}}
{{- if kindIs "invalid" .Values.replicas -}}
  {{- /* An upgrade keeps the autoscaler's count, which can be 0. A new Deployment starts with one replica. */ -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $hasReplicas = gt (dig "wanted" 1 $running | int64) 0 -}}
{{- end -}}

{{- if and .Values.wait.enabled $hasReplicas }}
  {{- /*
  Allow time for the pod to start: a Job that exceeds its deadline deletes the pod, and with it the error message.
  */ -}}
  {{- $timeoutSeconds := div (include "redleader.internal.milliseconds" .Values.wait.timeout | int64) 1000 -}}
  {{- $deadlineSeconds := add $timeoutSeconds 30 | max 120 -}}
  {{- $name := print (include "redleader.fullname" .) "-wait" -}}
  {{- $hookPod := dict "context" . "name" $name "hook" "post-install,post-upgrade" "seconds" $deadlineSeconds -}}

  {{- /*
  Argo CD runs this hook once the Deployment is healthy, and starts no other sync meanwhile. Without a progress
  deadline, it would wait for a broken rollout for ever, and never apply the revert.
  */ -}}
  {{- if include "redleader.internal.onlyLeaderReady" . -}}
    {{- $_ := set $hookPod "annotations" (dict "argocd.argoproj.io/hook" "Skip") -}}
  {{- end -}}

  {{- if .Values.rbac.create }}
    {{- $_ := set $hookPod "rules" (include "redleader.internal.waitRules" .) }}
    {{- include "redleader.internal.hookAccess" $hookPod }}
---
  {{- end }}
# Waits until a replica of this revision leads and is Ready. If only the leader is Ready, `kubectl rollout status` and
# Helm 4's `--wait` cannot be used, because they wait for all replicas.
{{ include "redleader.internal.hookJob" $hookPod }}
      containers:
        {{- $arguments := include "redleader.internal.waitArguments" . | fromJsonArray }}
        {{- $container := dict "context" . "pod" $hookPod "name" "redleader" "args" $arguments }}
        - {{ include "redleader.internal.hookContainer" $container | nindent 10 | trim }}
{{- end }}
