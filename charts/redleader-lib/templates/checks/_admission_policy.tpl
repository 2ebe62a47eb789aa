{{/*
Checks a release that has the admission policy. `redleader.access` calls this instead of `redleader.checks`, because a
chart that writes its own Role gets no policy.
*/}}
{{- define "redleader.internal.checkAdmissionPolicy" -}}
  {{- $optOut := "admissionPolicy.enabled=false to let the pods patch any pod in the namespace" -}}

  {{- $version := .Capabilities.KubeVersion.Version -}}
  {{- if semverCompare "<1.30.0-0" $version -}}
    {{- $message := print
      "the admission policy needs Kubernetes 1.30, and this is %s: "
      "set mode=all if every replica may serve, or else %s" -}}
    {{- fail (printf $message $version $optOut) -}}
  {{- end -}}

  {{- $sharedBy := include "redleader.internal.accountSharedBy" . -}}
  {{- if and $sharedBy (kindIs "invalid" .Values.admissionPolicy.enabled) -}}
    {{- $message := print
      "with %s, the admission policy could restrict more than redleader: "
      "set admissionPolicy.enabled=true if nothing else changes pods with the service account %s, or %s" -}}
    {{- fail (printf $message $sharedBy (include "redleader.serviceAccountName" .) $optOut) -}}
  {{- end -}}
{{- end -}}

{{/* Returns a setting which shows that more than redleader may use the service account, or nothing. */}}
{{- define "redleader.internal.accountSharedBy" -}}
  {{- $ownContainers := list .Values.app.volumeMounts .Values.initContainers .Values.extraContainers -}}
  {{- if .Values.app.serviceAccountToken -}}
    app.serviceAccountToken
  {{- else if contains `"name":"redleader-token"` (toJson $ownContainers) -}}
    a mount of the volume redleader-token
  {{- else if not .Values.serviceAccount.create -}}
    serviceAccount.create=false
  {{- else if .Values.rbac.rules -}}
    rbac.rules
  {{- end -}}
{{- end -}}
