{{- include "redleader.values" . -}}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "redleader.metadata" (dict "context" . "name" (include "redleader.fullname" .)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "redleader.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- with include "redleader.ports" . | fromJsonArray }}
    - ports:
        {{- range . }}
        - {port: {{ int64 .port }}, protocol: {{ .protocol | default "TCP" }}}
        {{- end }}
    {{- end }}
    # By number: not all that enforce policies look for the names of a native sidecar's ports.
    - ports: [{port: {{ include "redleader.port" . }}, protocol: TCP}]
      {{- with .Values.networkPolicy.from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- if include "redleader.ownNodes" . }}
---
# Whoever may write the lock's keys decides who leads.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "redleader.metadata" (dict "context" . "name" (printf "%s-nodes" (include "redleader.hostName" .))) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "redleader.nodeSelectorLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: redis, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- include "redleader.selectorLabels" . | nindent 14 }}
        - podSelector:
            matchLabels: {{- include "redleader.errandLabels" . | nindent 14 }}
        {{- with .Values.networkPolicy.nodesFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
