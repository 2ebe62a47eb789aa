{{/* Returns the pod's `readinessGates`, which only mode `gate` needs. */}}
{{- define "redleader.readinessGates" -}}
  {{- if and (eq (include "redleader.internal.mode" .) "gate") (include "redleader.internal.onlyLeaderReady" .) }}
readinessGates:
  - conditionType: redleader.dev/leader
  {{- end }}
{{- end -}}
