{{/* Compares two results of `redleader.internal.contender`, to find changes that could let two replicas lead. */}}

{{/*
Returns the reason why an old and a new replica could both lead, with the remedy on a second line, or nothing if they
cannot. Settings that are unknown on either side are not compared. (dict "old" CONTENDER "new" CONTENDER)
*/}}
{{- define "redleader.internal.faultBetween" -}}
  {{- $old := .old -}}
  {{- $new := .new -}}
  {{- $changesBackend := or (and $old.list $new.lease) (and $old.lease $new.list) -}}
  {{- $changesLock := and $old.lock $new.lock (ne (toString $old.lock) (toString $new.lock)) -}}
  {{- $changedNodes := list -}}
  {{- if and $old.list $new.list -}}
    {{- $changedNodes = include "redleader.internal.changes" . | splitList " " -}}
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
    {{- include "redleader.internal.timingFaultBetween" . -}}
  {{- end -}}
{{- end -}}

{{/*
Returns `redleader.internal.faultBetween` for the timing alone. A restarted Redis node may have lost a lock of either
side, so each side's quarantine must cover the other side's TTL. (dict "old" CONTENDER "new" CONTENDER)
*/}}
{{- define "redleader.internal.timingFaultBetween" -}}
  {{- $margin := maxf .old.margin .new.margin -}}
  {{- $neededForOldTtl := include "redleader.internal.covering" (dict "ttl" .old.ttl "margin" $margin) | int64 -}}
  {{- $neededForNewTtl := include "redleader.internal.covering" (dict "ttl" .new.ttl "margin" $margin) | int64 -}}
  {{- $safeQuarantine := max $neededForOldTtl $neededForNewTtl | include "redleader.internal.duration" -}}

  {{- $oldTtl := include "redleader.internal.duration" .old.ttl -}}
  {{- $oldTiming := printf "ttl=%s and clockMargin=%v%%" $oldTtl .old.margin -}}
  {{- $newTtl := include "redleader.internal.duration" .new.ttl -}}
  {{- $newTiming := printf "ttl=%s and clockMargin=%v%%" $newTtl .new.margin -}}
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
{{- define "redleader.internal.changes" -}}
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
