{{- include "redleader.values" . -}}
{{- if include "redleader.internal.ownNodes" . }}
  {{- $name := include "redleader.internal.nodesName" . }}
  {{- $selector := include "redleader.internal.nodeSelectorLabels" . | fromYaml }}
# A drain evicts one Redis node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  # An unhealthy Redis node must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- end }}
