{{- include "redleader.values" . -}}
{{- if and .Values.networkPolicy.enabled (not (include "redleader.internal.isNodesOnly" .)) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "redleader.metadata" (dict "context" . "name" (include "redleader.fullname" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "redleader.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress: {{- include "redleader.internal.ownIngressRules" . | fromJsonArray | toYaml | nindent 4 }}
{{- end }}

{{- if and .Values.networkPolicy.enabled (include "redleader.internal.ownNodes" .) }}
---
# Restricts access to the Redis nodes, because any client that can write the lock's keys controls the election.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
  {{- $name := include "redleader.internal.nodesName" . }}
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "redleader.internal.nodeSelectorLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: redis, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- include "redleader.selectorLabels" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "redleader.internal.hookPodLabels" . | nindent 14 }}
        {{- with .Values.networkPolicy.nodesFrom }}
          {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
