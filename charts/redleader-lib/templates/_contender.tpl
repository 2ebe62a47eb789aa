{{/* Comparing contenders. A contender is a replica's copy of the settings that all replicas must agree on. */}}

{{/*
Returns the contender for a container's `env` list, as JSON. Values that are only known in the cluster, such as those
from a Secret, are omitted. Fields:
  lock             the lock name
  list, lease      the node list, or the Lease
  ttl, quarantine  in milliseconds
  margin           the clock margin, in percent
*/}}
{{- define "redleader.contender" -}}
  {{- $unknown := "?" -}}
  {{- $env := dict "REDLEADER_TTL" "8s" "REDLEADER_CLOCK_MARGIN" "10%" "REDLEADER_QUARANTINE" "" -}}
  {{- range $variable := . -}}
    {{- $value := $variable.value | default "" | toString -}}
    {{- $_ := set $env $variable.name (ternary $unknown $value (hasKey $variable "valueFrom")) -}}
  {{- end -}}

  {{- $contender := dict -}}
  {{- range $name, $field := dict "REDLEADER_LOCK" "lock" "REDLEADER_REDIS" "list" "REDLEADER_LEASE" "lease" -}}
    {{- $value := get $env $name -}}
    {{- if and $value (ne $value $unknown) -}}
      {{- $_ := set $contender $field $value -}}
    {{- end -}}
  {{- end -}}
  {{- with $urls := $contender.list -}}
    {{- $_ := set $contender "list" (include "redleader.listOf" $urls) -}}
  {{- end -}}

  {{- $timing := list $env.REDLEADER_TTL $env.REDLEADER_CLOCK_MARGIN $env.REDLEADER_QUARANTINE -}}
  {{- if not (has $unknown $timing) -}}
    {{- $ttl := include "redleader.milliseconds" $env.REDLEADER_TTL | int64 -}}
    {{- $margin := trimSuffix "%" $env.REDLEADER_CLOCK_MARGIN | float64 -}}
    {{- $quarantine := include "redleader.covering" (dict "ttl" $ttl "margin" $margin) | int64 -}}
    {{- with $given := $env.REDLEADER_QUARANTINE -}}
      {{- $quarantine = include "redleader.milliseconds" $given | int64 -}}
    {{- end -}}

    {{- $_ := set $contender "ttl" $ttl -}}
    {{- $_ := set $contender "margin" $margin -}}
    {{- $_ := set $contender "quarantine" $quarantine -}}
  {{- end -}}
  {{- toJson $contender -}}
{{- end -}}

{{/* Returns `redleader.contender` for a pod spec's redleader container, or {} if it has none. */}}
{{- define "redleader.contenderOfPod" -}}
  {{- $env := list -}}
  {{- range $container := concat (.initContainers | default list) (.containers | default list) -}}
    {{- range $variable := $container.env -}}
      {{- if eq $variable.name "REDLEADER_LOCK" -}}
        {{- $env = $container.env -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- if $env -}}
    {{- include "redleader.contender" $env -}}
  {{- else -}}
    {}
  {{- end -}}
{{- end -}}

{{/* Returns `redleader.contender` for the pods that these values produce. */}}
{{- define "redleader.newContender" -}}
  {{- $env := include "redleader.env" . | fromYamlArray -}}
  {{- include "redleader.contender" $env | replace "$(POD_NAMESPACE)" .Release.Namespace -}}
{{- end -}}

{{/* Returns the minimum quarantine, in milliseconds. (dict "ttl" MILLISECONDS "margin" PERCENT) */}}
{{- define "redleader.covering" -}}
  {{- mulf .ttl (addf 1.0 (divf .margin 100.0)) | ceil | int64 -}}
{{- end -}}

{{/*
Returns the reason why an old and a new replica could both lead, with the remedy on a second line, or nothing if they
cannot. Settings that are unknown on either side are not compared. (dict "old" CONTENDER "new" CONTENDER)
*/}}
{{- define "redleader.faultBetween" -}}
  {{- $old := .old -}}
  {{- $new := .new -}}
  {{- $changesBackend := or (and $old.list $new.lease) (and $old.lease $new.list) -}}
  {{- $changesLock := and $old.lock $new.lock (ne (toString $old.lock) (toString $new.lock)) -}}
  {{- $changedNodes := list -}}
  {{- if and $old.list $new.list -}}
    {{- $changedNodes = include "redleader.changes" . | splitList " " -}}
  {{- end -}}

  {{- $stopAll :=
    "scale to 0, wait until the pods are gone and for one quarantine more, and upgrade with allReplicasStopped=true" -}}
  {{- if $changesBackend -}}
    {{- $message := print
      "the lock moves between Redis nodes and a Lease, and replicas on the one and on the other could both lead\n"
      "keep lease.enabled as it was, or %s" -}}
    {{- printf $message $stopAll -}}
  {{- else if $changesLock -}}
    {{- $message := print
      "the lock's name changes from %s to %s, and replicas with the old and the new name could both lead\n"
      "keep lock=%s, or %s" -}}
    {{- printf $message $old.lock $new.lock $old.lock $stopAll -}}
  {{- else if gt (len (compact $changedNodes)) 1 -}}
    {{- /* Adding or removing one node is safe, because every old quorum then overlaps every new one. */ -}}
    {{- $message := print
      "the list of nodes changes by %d (%s), and replicas with the old and the new list could both lead\n"
      "add or remove one node at each upgrade, or %s" -}}
    {{- printf $message (len $changedNodes) (join " " $changedNodes) $stopAll -}}
  {{- else if and $old.ttl $new.ttl -}}
    {{- include "redleader.timingFaultBetween" . -}}
  {{- end -}}
{{- end -}}

{{/*
Returns `redleader.faultBetween` for the timing alone. A restarted Redis node may have lost a lock of either side, so
each side's quarantine must cover the other side's TTL. (dict "old" CONTENDER "new" CONTENDER)
*/}}
{{- define "redleader.timingFaultBetween" -}}
  {{- $margin := maxf .old.margin .new.margin -}}
  {{- $neededForOldTtl := include "redleader.covering" (dict "ttl" .old.ttl "margin" $margin) | int64 -}}
  {{- $neededForNewTtl := include "redleader.covering" (dict "ttl" .new.ttl "margin" $margin) | int64 -}}
  {{- $safeQuarantine := max $neededForOldTtl $neededForNewTtl | include "redleader.duration" -}}

  {{- $oldTiming := printf "ttl=%s and clockMargin=%v%%" (include "redleader.duration" .old.ttl) .old.margin -}}
  {{- $newTiming := printf "ttl=%s and clockMargin=%v%%" (include "redleader.duration" .new.ttl) .new.margin -}}
  {{- $reason := printf
    "%s changes to %s, and replicas with the old and the new timing could both lead after a node has restarted"
    $oldTiming $newTiming -}}

  {{- if lt (int64 .old.quarantine) $neededForNewTtl -}}
    {{- $message := print
      "%s\nupgrade with the old values and quarantine=%s first, wait until the rollout is over, "
      "and then upgrade to the new ones with quarantine=%s" -}}
    {{- printf $message $reason $safeQuarantine $safeQuarantine -}}
  {{- else if lt (int64 .new.quarantine) $neededForOldTtl -}}
    {{- $message := "%s\nadd quarantine=%s to this upgrade; when its rollout is over, the next one may leave it out" -}}
    {{- printf $message $reason $safeQuarantine -}}
  {{- end -}}
{{- end -}}

{{/* Returns the nodes that are in only one list, as in `-REMOVED +ADDED`. (dict "old" CONTENDER "new" CONTENDER) */}}
{{- define "redleader.changes" -}}
  {{- $oldNodes := splitList "," (toString .old.list) -}}
  {{- $newNodes := splitList "," (toString .new.list) -}}

  {{- $changes := list -}}
  {{- range $node := $oldNodes -}}
    {{- if not (has $node $newNodes) -}}
      {{- $changes = append $changes (printf "-%s" $node) -}}
    {{- end -}}
  {{- end -}}
  {{- range $node := $newNodes -}}
    {{- if not (has $node $oldNodes) -}}
      {{- $changes = append $changes (printf "+%s" $node) -}}
    {{- end -}}
  {{- end -}}
  {{- join " " $changes -}}
{{- end -}}
