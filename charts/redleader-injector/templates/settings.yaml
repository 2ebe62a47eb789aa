{{- include "redleader-injector.checks" . -}}
# A copy of the settings in the policy, which an install after an uninstall is compared with. An edit changes no pod.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "redleader-injector.kept" (list . "redleader-injector") | nindent 2 }}
  namespace: {{ .Release.Namespace | quote }}
data: {{- include "redleader-injector.data" . | fromJson | toYaml | nindent 2 }}
