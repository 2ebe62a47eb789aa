{{- include "redleader.values" . -}}
{{- if and .Values.wait.enabled (or (kindIs "invalid" .Values.replicas) (gt (int64 .Values.replicas) 0)) }}
{{- /* With time for its pod to start: a Job that passes its deadline deletes the pod, and the reason with it. */ -}}
{{- $seconds := div (include "redleader.milliseconds" .Values.wait.timeout | int64) 1000 | add 30 | max 120 -}}
{{- $errand := dict "context" . "name" (printf "%s-wait" (include "redleader.fullname" .)) "hook" "post-install,post-upgrade" -}}
{{- if include "redleader.asksForWorkload" . }}
{{- include "redleader.errandAccess" (set $errand "rules" (include "redleader.waitRules" .)) }}
---
{{- end }}
# An install or upgrade is done when a replica of this revision leads and is Ready. Where only the leader is Ready, nothing
# else tells: `kubectl rollout status` and `helm --wait` wait for all replicas.
{{ include "redleader.errandJob" (set $errand "seconds" $seconds) }}
      containers:
        - {{ include "redleader.errandAtNodes" (dict "context" . "errand" $errand "name" "redleader" "args" (include "redleader.waitArguments" . | fromJsonArray)) | nindent 10 | trim }}
{{- end }}
