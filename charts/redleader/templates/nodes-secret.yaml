{{- include "redleader.values" . -}}
{{- if include "redleader.internal.ownNodes" . }}
  {{- $name := include "redleader.internal.nodesName" . }}
  {{- $selector := include "redleader.internal.nodeSelectorLabels" . | fromYaml }}

  {{- $existing := dict }}
  {{- if eq (include "redleader.internal.passwordSecret" .) $name }}
    {{- $existing = lookup "v1" "Secret" .Release.Namespace $name | default dict }}
  {{- end }}

  {{- /* nodes.existingSecret may name the generated Secret, which Helm would delete if it were no longer rendered. */}}
  {{- $itsRelease := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $existing }}
  {{- $itsChart := dig "metadata" "labels" "app.kubernetes.io/name" "" $existing }}
  {{- $isGenerated := and (eq $itsRelease .Release.Name) (eq $itsChart (get $selector "app.kubernetes.io/name")) }}
  {{- if or (not .Values.nodes.existingSecret) $isGenerated }}
apiVersion: v1
kind: Secret
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name) | nindent 2 }}
data:
  password: {{ dig "data" "password" (randAlphaNum 32 | b64enc) $existing | quote }}
  {{- end }}
{{- end }}
