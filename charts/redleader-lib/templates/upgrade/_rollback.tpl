{{/*
Blocks unsafe rollbacks. A rollback renders no templates, so it cannot compare settings, but it does run the hooks of
the target revision.
A stage is a sequence of revisions with the same lock, timing and nodes, identified by its first revision number. A
pre-rollback hook creates a ConfigMap named after its stage. An upgrade blocks rollbacks to a stage by creating that
ConfigMap first.
*/}}

{{/*
Returns JSON: `last` is this stage and the previous one; `barred` lists the stages that are more than one safe step from
this upgrade.
*/}}
{{- define "redleader.internal.stages" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $new := include "redleader.internal.newContender" . | fromJson -}}
  {{- $revision := toString .Release.Revision -}}

  {{- $last := $running.stages | default list -}}
  {{- $barred := list -}}
  {{- if not $last -}}
    {{- $last = list $revision -}}
  {{- else if ne (toJson $new) (toJson $running.contender) -}}
    {{- /* A new stage begins. A rollback may return only to the running stage, and only if this step is safe. */ -}}
    {{- $runningStage := first $last -}}
    {{- if include "redleader.internal.faultBetween" (dict "old" $running.contender "new" $new) -}}
      {{- $barred = $last -}}
    {{- else -}}
      {{- $barred = rest $last -}}
    {{- end -}}
    {{- $last = list $revision $runningStage -}}
  {{- end -}}

  {{- dict "last" $last "barred" $barred | toJson -}}
{{- end -}}

{{/* Returns this stage's pre-rollback hook, and a ConfigMap that blocks the hook of each barred stage. */}}
{{- define "redleader.rollbackGuard" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- $stages := include "redleader.internal.stages" . | fromJson -}}
  {{- $prefix := printf "%s-no-rollback-" (include "redleader.fullname" .) -}}
  {{- $name := print $prefix (first $stages.last) -}}
  {{- $preRollback := dict "helm.sh/hook" "pre-rollback" "helm.sh/hook-delete-policy" "hook-succeeded" -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "redleader.metadata" (dict "context" . "name" $name "annotations" $preRollback) | nindent 2 }}
immutable: false

  {{- $preUpgrade := dict "helm.sh/hook" "pre-upgrade" }}
  {{- $owner := set (pick $running "kind" "name" "uid") "apiVersion" "apps/v1" }}
  {{- $explanation := print
    "The lock, its timing or its nodes have changed since revision %s, and two replicas could lead during a rollback. "
    "Go back by an upgrade." }}
  {{- range $stage := $stages.barred }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "redleader.metadata"
    (dict "context" $ "name" (print $prefix $stage) "annotations" $preUpgrade) | nindent 2 }}
  ownerReferences: [{{ toJson $owner }}]
immutable: true
data:
  why: {{ printf $explanation $stage }}
  {{- end }}
{{- end -}}
