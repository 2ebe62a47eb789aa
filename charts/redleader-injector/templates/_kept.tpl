{{/*
Returns the metadata of an object that is kept after an uninstall, because running pods need it: (list CONTEXT NAME)
*/}}
{{- define "redleader-injector.kept" -}}
  {{- $context := first . -}}
  {{- $name := last . -}}
  {{- include "redleader.values" $context -}}

  {{- $annotations := dict
    "helm.sh/resource-policy" "keep"
    "argocd.argoproj.io/sync-options" "Prune=false,Delete=false"
    "kustomize.toolkit.fluxcd.io/prune" "disabled" -}}
  {{- include "redleader.metadata" (dict "context" $context "name" $name "global" true "annotations" $annotations) -}}
{{- end -}}
