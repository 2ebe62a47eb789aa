{{/*
Upgrade safety checks. Old and new replicas run at the same time during an upgrade, so the settings that they must agree
on are compared with the running workload (SPECIFICATION.md, rules 21 to 23).
*/}}

{{- define "redleader.checkRunning" -}}
{{- $running := include "redleader.running" . | fromJson -}}
{{- if $running.others -}}
{{- fail (printf "%s run redleader in this release, and none has the lock %s: say which one these values are for, in workload.kind and workload.name" (join ", " $running.others) (include "redleader.lock" .)) -}}
{{- end -}}
{{- if $running.name -}}
{{- $new := include "redleader.newContender" . | fromJson -}}
{{- if and $running.ordered (gt (int64 $running.wanted) 2) (include "redleader.onlyLeaderReady" .) -}}
{{- fail (printf "StatefulSet %s starts a pod when the one before is Ready, and in mode %s only the leader is, so that no third pod ever starts: use mode label, or delete the StatefulSet with --cascade=orphan and create it with podManagementPolicy: Parallel" $running.name (include "redleader.mode" .)) -}}
{{- end -}}
{{- if ne (toJson $new) (toJson $running.contender) -}}
{{- include "redleader.checkContenders" (dict "context" . "running" $running "new" $new) -}}
{{- end -}}
{{- else if and .Release.IsInstall (not .Values.allReplicasStopped) -}}
{{- include "redleader: allow listing pods, or set allReplicasStopped=true" . -}}
{{- end -}}
{{- end -}}

{{/*
Checks an install against pods left over from an uninstall. Helm prints this template's name if the lookup is forbidden.
*/}}
{{- define "redleader: allow listing pods, or set allReplicasStopped=true" -}}
{{- $new := include "redleader.newContender" . | fromJson -}}
{{- $selector := include "redleader.selectorLabels" . | fromYaml -}}
{{- range (include "redleader.podsOf" (dict "namespace" .Release.Namespace "selector" $selector) | fromJson).contenders -}}
{{- with include "redleader.faultBetween" (dict "old" . "new" $new) -}}
{{- fail (printf "%s: pods of an earlier release with this name are still there; wait until they are gone" (splitList "\n" . | first)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "redleader.newContender" -}}{{ include "redleader.env" . | fromYamlArray | include "redleader.contender" | replace "$(POD_NAMESPACE)" .Release.Namespace }}{{- end -}}

{{/* Returns a warning for NOTES.txt if an upgrade found no running workload to compare with. */}}
{{- define "redleader.unchecked" -}}
{{- $running := include "redleader.running" . | fromJson -}}
{{- if and .Release.IsUpgrade (not ($running.contender).lock) -}}
Lock, ttl and list of nodes were not compared with the replicas that run, because no workload of this release shows them. If any of these has changed, two replicas could lead until the rollout is over.
{{- end -}}
{{- end -}}

{{/*
Compares the new settings with those of the running workload, and with pods that a rollout has not replaced yet.
*/}}
{{- define "redleader.checkContenders" -}}
{{- $running := .running -}}
{{- $pods := include "redleader.podsOf" (dict "namespace" .context.Release.Namespace "selector" $running.selector) | fromJson -}}
{{- $oldContenders := $pods.contenders -}}
{{- if and $running.before (or $running.rolls (gt (int64 $pods.ending) 0)) }}{{ $oldContenders = append $oldContenders (dict "list" $running.before) }}{{ end -}}
{{- range $at, $old := prepend $oldContenders $running.contender -}}
{{- $fault := include "redleader.faultBetween" (dict "old" $old "new" $.new) -}}
{{- if not $fault -}}
{{- else if and (gt $at 0) (ne (toJson $old) (toJson $running.contender)) -}}
{{- fail (printf "%s: a rollout is not over, and some pods may have what was before it; wait until the last old pod is gone" (splitList "\n" $fault | first)) -}}
{{- else if not $.context.Values.allReplicasStopped -}}
{{- $other := ternary (printf "; if %s %s is another workload, name this one in workload.kind and workload.name" $running.kind $running.name) "" ($running.searched | default false) -}}
{{- fail (printf "%s%s" (splitList "\n" $fault | join ": ") $other) -}}
{{- else if or $running.replicas $pods.count -}}
{{- fail (printf "%s: allReplicasStopped is set, but the %s has %d, and %d more that are ending; scale it to 0, wait until they are gone, and for one quarantine more" (splitList "\n" $fault | first) $running.kind (int64 $running.replicas) (int64 $pods.ending)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Returns, as JSON, the number of pods that match a selector, the number that are terminating, and their lock settings. A
workload's status omits terminating pods, although such a pod can lead until its app exits.
*/}}
{{- define "redleader.podsOf" -}}
{{- $contenders := list -}}{{- $count := 0 -}}{{- $ending := 0 -}}
{{- range (lookup "v1" "Pod" .namespace "" | default dict).items -}}
{{- $labels := .metadata.labels | default dict -}}
{{- $isFinished := and (not .metadata.deletionTimestamp) (has (.status.phase | default "") (list "Succeeded" "Failed")) -}}
{{- $isOurs := and $.selector (not $isFinished) -}}
{{- range $key, $value := $.selector }}{{ if ne (get $labels $key | toString) $value }}{{ $isOurs = false }}{{ end }}{{ end -}}
{{- if $isOurs -}}
{{- $count = add1 $count -}}
{{- if .metadata.deletionTimestamp }}{{ $ending = add1 $ending }}{{ end -}}
{{- $contenders = append $contenders (include "redleader.contenderOfPod" .spec | replace "$(POD_NAMESPACE)" $.namespace | fromJson) -}}
{{- end -}}
{{- end -}}
{{- dict "contenders" (uniq $contenders) "count" $count "ending" $ending | toJson -}}
{{- end -}}

{{/*
Returns the reason why an old and a new replica could both lead, with the remedy on a second line, or nothing if they
cannot. Settings that are unknown on either side are not compared. (dict "old" CONTENDER "new" CONTENDER)
*/}}
{{- define "redleader.faultBetween" -}}
{{- $old := .old -}}{{- $new := .new -}}
{{- $stop := "scale to 0, wait until the pods are gone and for one quarantine more, and upgrade with allReplicasStopped=true" -}}
{{- $both := "could both lead" -}}
{{- if or (and $old.list $new.lease) (and $old.lease $new.list) -}}
{{- printf "the lock moves between Redis nodes and a Lease, and replicas on the one and on the other %s\nkeep lease.enabled as it was, or %s" $both $stop -}}
{{- else if and $old.lock $new.lock (ne (toString $old.lock) (toString $new.lock)) -}}
{{- printf "the lock's name changes from %s to %s, and replicas with the old and the new name %s\nkeep lock=%s, or %s" $old.lock $new.lock $both $old.lock $stop -}}
{{- else if and $old.list $new.list (gt (len (include "redleader.changes" . | splitList " " | compact)) 1) -}}
{{- $changes := include "redleader.changes" . -}}
{{- printf "the list of nodes changes by %d (%s), and replicas with the old and the new list %s\nadd or remove one node at each upgrade, or %s" (splitList " " $changes | len) $changes $both $stop -}}
{{- else if and $old.ttl $new.ttl -}}
{{- $margin := maxf $old.margin $new.margin -}}
{{- $forOld := include "redleader.covering" (dict "ttl" $old.ttl "margin" $margin) | int64 -}}
{{- $forNew := include "redleader.covering" (dict "ttl" $new.ttl "margin" $margin) | int64 -}}
{{- $step := printf "quarantine=%s" (max $forOld $forNew | include "redleader.duration") -}}
{{- $was := printf "ttl=%s and clockMargin=%v%%" (include "redleader.duration" $old.ttl) $old.margin -}}
{{- $newTiming := printf "ttl=%s and clockMargin=%v%%" (include "redleader.duration" $new.ttl) $new.margin -}}
{{- $what := printf "%s changes to %s, and replicas with the old and the new timing %s after a node has restarted" $was $newTiming $both -}}
{{- if lt (int64 $old.quarantine) $forNew -}}
{{- printf "%s\nupgrade with the old values and %s first, wait until the rollout is over, and then upgrade to the new ones with %s" $what $step $step -}}
{{- else if lt (int64 $new.quarantine) $forOld -}}
{{- printf "%s\nadd %s to this upgrade; when its rollout is over, the next one may leave it out" $what $step -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns the nodes that are in only one of the two lists. */}}
{{- define "redleader.changes" -}}
{{- $old := splitList "," (toString .old.list) -}}
{{- $new := splitList "," (toString .new.list) -}}
{{- $changes := list -}}
{{- range $old }}{{ if not (has . $new) }}{{ $changes = append $changes (printf "-%s" .) }}{{ end }}{{ end -}}
{{- range $new }}{{ if not (has . $old) }}{{ $changes = append $changes (printf "+%s" .) }}{{ end }}{{ end -}}
{{- join " " $changes -}}
{{- end -}}

{{/* Returns the workload annotations that the next upgrade reads. */}}
{{- define "redleader.listAnnotations" -}}
{{- $list := include "redleader.list" . -}}
{{- $running := include "redleader.running" . | fromJson -}}
{{- $runs := ($running.contender).list | default "" -}}
{{- $before := ternary $running.before $runs (eq $runs $list) -}}
redleader.dev/mode: {{ include "redleader.mode" . | quote }}
redleader.dev/stages: {{ (include "redleader.stages" . | fromJson).last | join "," | quote }}
redleader.dev/nodes: {{ $list | quote }}
{{- with $before }}
redleader.dev/nodes-before: {{ . | quote }}
{{- end }}
{{- end -}}
