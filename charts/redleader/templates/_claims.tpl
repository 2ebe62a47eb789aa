{{/*
Protects the data of another chart's release that is upgraded to this chart. Helm deletes each object of the previous
revision that the new one lacks, even a claim that `volumes` names. These templates take the context.
*/}}

{{/* Rejects an upgrade from another chart that would delete a PersistentVolumeClaim. */}}
{{- define "redleader.internal.checkClaims" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $selector := include "redleader.selectorLabels" . | fromYaml -}}
  {{- $hadThisChart := eq (toJson $running.selector) (toJson $selector) -}}

  {{- /* A subchart cannot see whether its parent still renders a claim. */ -}}
  {{- $isSubchart := contains "/charts/" .Template.BasePath -}}

  {{- if and .Release.IsUpgrade (not $hadThisChart) (not $isSubchart) -}}
    {{- $found := include "redleader: replacing another chart needs the permission to list claims" . | fromJson -}}
    {{- include "redleader.internal.checkReleasedClaims" (dict "context" . "claims" $found.claims) -}}
    {{- include "redleader.internal.checkOwnedClaims" (dict "context" . "claims" $found.claims) -}}
  {{- end -}}
{{- end -}}

{{/* Returns JSON with the `claims` that are not terminating. Helm prints this name if the lookup is forbidden. */}}
{{- define "redleader: replacing another chart needs the permission to list claims" -}}
  {{- $claims := list -}}
  {{- range $claim := (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
    {{- if not $claim.metadata.deletionTimestamp -}}
      {{- $claims = append $claims $claim -}}
    {{- end -}}
  {{- end -}}
  {{- dict "claims" $claims | toJson -}}
{{- end -}}

{{/* Rejects the claims that Helm would delete itself. (dict "context" CONTEXT "claims" CLAIMS) */}}
{{- define "redleader.internal.checkReleasedClaims" -}}
  {{- $rendered := list -}}
  {{- range $item := .context.Values.extraObjects -}}
    {{- $text := include "redleader.internal.evaluated" (dict "context" $.context "value" $item) -}}
    {{- range $document := regexSplit "(?m)^---" $text -1 -}}
      {{- $object := fromYaml $document -}}
      {{- if eq (toString $object.kind) "PersistentVolumeClaim" -}}
        {{- $rendered = append $rendered ($object.metadata).name -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- $lost := list -}}
  {{- range $claim := .claims -}}
    {{- $isDeleted := include "redleader.internal.isPrunable" (dict "context" $.context "object" $claim) -}}
    {{- if and $isDeleted (not (has $claim.metadata.name $rendered)) -}}
      {{- $lost = append $lost $claim.metadata.name -}}
    {{- end -}}
  {{- end -}}

  {{- with $lost -}}
    {{- $message := print
      "this upgrade from another chart would delete the data of the release's PersistentVolumeClaims: "
      "keep them with `kubectl -n %s annotate pvc %s helm.sh/resource-policy=keep`, or delete them yourself" -}}
    {{- fail (printf $message $.context.Release.Namespace (join " " .)) -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects a claim that the garbage collector would delete with a StatefulSet of the release.
(dict "context" CONTEXT "claims" CLAIMS)
*/}}
{{- define "redleader.internal.checkOwnedClaims" -}}
  {{- range $claim := .claims -}}
    {{- range $owner := $claim.metadata.ownerReferences -}}
      {{- $workload := dict -}}
      {{- if and (eq $owner.apiVersion "apps/v1") (eq $owner.kind "StatefulSet") -}}
        {{- $workload = lookup "apps/v1" "StatefulSet" $.context.Release.Namespace $owner.name -}}
      {{- end -}}

      {{- if $workload -}}
        {{- if include "redleader.internal.isPrunable" (dict "context" $.context "object" $workload) -}}
          {{- $message := print
            "this upgrade from another chart would delete StatefulSet %s, and with it the data of the "
            "PersistentVolumeClaim %s: set the StatefulSet's spec.persistentVolumeClaimRetentionPolicy.whenDeleted "
            "to Retain, or delete it yourself" -}}
          {{- fail (printf $message $owner.name $claim.metadata.name) -}}
        {{- end -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* True if Helm deletes a live object once the release no longer has it. (dict "context" CONTEXT "object" OBJECT) */}}
{{- define "redleader.internal.isPrunable" -}}
  {{- $annotations := .object.metadata.annotations | default dict -}}
  {{- if ne (get $annotations "helm.sh/resource-policy") "keep" -}}
    {{- include "redleader.internal.isInRelease" . -}}
  {{- end -}}
{{- end -}}
