{{/*
Upgrade safety checks. Old and new replicas run at the same time during an upgrade, so the settings that they must agree
on are compared with the running workload (SPECIFICATION.md, rules 21 to 23).
*/}}

{{/* Rejects an install or upgrade that conflicts with the replicas that are running. */}}
{{- define "redleader.internal.checkRunning" -}}
  {{- $running := include "redleader.internal.running" . | fromJson -}}
  {{- if $running.others -}}
    {{- $message := print
      "%s run redleader in this release, and none has the lock %s: "
      "say which one these values are for, in workload.kind and workload.name" -}}
    {{- fail (printf $message (join ", " $running.others) (include "redleader.lock" .)) -}}
  {{- end -}}

  {{- if $running.name -}}
    {{- $new := include "redleader.internal.newContender" . | fromJson -}}
    {{- if and $running.ordered (gt (int64 $running.wanted) 2) (include "redleader.internal.onlyLeaderReady" .) -}}
      {{- $message := print
        "StatefulSet %s starts a pod when the one before is Ready, and in mode %s only the leader is, "
        "so that no third pod ever starts: use mode label, "
        "or delete the StatefulSet with --cascade=orphan and create it with podManagementPolicy: Parallel" -}}
      {{- fail (printf $message $running.name (include "redleader.internal.mode" .)) -}}
    {{- end -}}

    {{- include "redleader.internal.checkModeSwitch" . -}}

    {{- if ne (toJson $new) (toJson $running.contender) -}}
      {{- include "redleader.internal.checkContenders" (dict "context" . "running" $running "new" $new) -}}
    {{- end -}}
  {{- else if and .Release.IsInstall (not .Values.allReplicasStopped) -}}
    {{- include "redleader: allow listing pods, or set allReplicasStopped=true" . -}}
  {{- end -}}
{{- end -}}

{{/*
Checks an install against pods left over from an uninstall. Helm prints this template's name if the lookup is forbidden.
*/}}
{{- define "redleader: allow listing pods, or set allReplicasStopped=true" -}}
  {{- $new := include "redleader.internal.newContender" . | fromJson -}}
  {{- $selector := include "redleader.selectorLabels" . | fromYaml -}}
  {{- $pods := include "redleader.internal.podsOf"
    (dict "namespace" .Release.Namespace "selector" $selector) | fromJson -}}

  {{- range $old := $pods.contenders -}}
    {{- with $fault := include "redleader.internal.faultBetween" (dict "old" $old "new" $new) -}}
      {{- $reason := splitList "\n" $fault | first -}}
      {{- $message := "%s: pods of an earlier release with this name are still there; wait until they are gone" -}}
      {{- fail (printf $message $reason) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Compares the new settings with those of the running workload, and with pods that a rollout has not replaced yet.
(dict "context" CONTEXT "running" RUNNING "new" CONTENDER)
*/}}
{{- define "redleader.internal.checkContenders" -}}
  {{- $running := .running -}}
  {{- $namespace := .context.Release.Namespace -}}
  {{- $pods := include "redleader.internal.podsOf"
    (dict "namespace" $namespace "selector" $running.selector) | fromJson -}}
  {{- $terminating := int64 $pods.ending -}}

  {{- /* A conflict with the workload is accepted only if the user has stopped all replicas, and none is left. */ -}}
  {{- with $fault := include "redleader.internal.faultBetween" (dict "old" $running.contender "new" .new) -}}
    {{- if not $.context.Values.allReplicasStopped -}}
      {{- $hint := "" -}}
      {{- if $running.searched -}}
        {{- $hint = printf "; if %s %s is another workload, name this one in workload.kind and workload.name"
          $running.kind $running.name -}}
      {{- end -}}
      {{- fail (print (replace "\n" ": " $fault) $hint) -}}
    {{- else if or $running.replicas $pods.count -}}
      {{- $reason := splitList "\n" $fault | first -}}
      {{- $message := print
        "%s: allReplicasStopped is set, but the %s has %d, and %d more that are ending; "
        "scale it to 0, wait until they are gone, and for one quarantine more" -}}
      {{- fail (printf $message $reason $running.kind (int64 $running.replicas) $terminating) -}}
    {{- end -}}
  {{- end -}}

  {{- /* Until the previous rollout is over, pods may have older settings than their workload. */ -}}
  {{- $oldContenders := $pods.contenders -}}
  {{- if and $running.before (or $running.rolls (gt $terminating 0)) -}}
    {{- $oldContenders = append $oldContenders (dict "list" $running.before) -}}
  {{- end -}}

  {{- range $old := $oldContenders -}}
    {{- $fault := include "redleader.internal.faultBetween" (dict "old" $old "new" $.new) -}}
    {{- $isOutdated := ne (toJson $old) (toJson $running.contender) -}}
    {{- if and $fault $isOutdated -}}
      {{- $reason := splitList "\n" $fault | first -}}
      {{- $message :=
        "%s: a rollout is not over, and some pods may still have the previous settings; wait until they are gone" -}}
      {{- fail (printf $message $reason) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
