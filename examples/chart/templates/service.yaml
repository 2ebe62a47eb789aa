{{- $redleader := pick . "Values" "Release" "Chart" "Capabilities" -}}
{{- include "my-app.redleader" $redleader -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "my-app.fullname" . }}
  labels: {{- include "my-app.labels" . | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  ports:
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
  selector:
    {{- include "my-app.selectorLabels" . | nindent 4 }}
    {{- if include "redleader.selectsRole" $redleader }}
    redleader.dev/role: leader
    {{- end }}
