{{/* Parts of NOTES.txt that need a calculation. _note_sections.tpl has the longer texts. */}}

{{/* Returns the argument of `kubectl exec` that selects the leader's pod if no Service does. */}}
{{- define "redleader.internal.leaderPod" -}}
  {{- if include "redleader.internal.publishesLabel" . -}}
    {{- $selector := list "redleader.dev/role=leader" -}}
    {{- range $key, $value := omit (include "redleader.selectorLabels" . | fromYaml) "app.kubernetes.io/component" -}}
      {{- $selector = append $selector (print $key "=" $value) -}}
    {{- end -}}
    $(kubectl -n {{ .Release.Namespace }} get pods -l {{ join "," $selector }} -o name)
  {{- else if include "redleader.internal.onlyLeaderReady" . -}}
    {{- /* kubectl prefers a Ready pod. */ -}}
    deploy/{{ include "redleader.fullname" . }}
  {{- else -}}
    LEADER_POD
  {{- end -}}
{{- end -}}

{{/* Returns a warning if a leader survives a shorter outage of its backend than with the default values. */}}
{{- define "redleader.internal.toleranceNote" -}}
  {{- $timing := include "redleader.internal.timing" . | fromJson -}}
  {{- $givenGrace := include "redleader.internal.grace" . | include "redleader.internal.milliseconds" | int64 -}}
  {{- $grace := $givenGrace | default (int64 $timing.grace) -}}

  {{- /* docs/concepts/timing.md has both formulas, and their results with the default values. */ -}}
  {{- $retry := ternary 1500 (mul 2 (int64 $timing.node)) .Values.lease.enabled -}}
  {{- $default := ternary 6000 1400 .Values.lease.enabled -}}
  {{- $tolerance := sub (int64 $timing.validity) (add $grace (int64 $timing.renew) $retry) | max 0 -}}

  {{- if lt $tolerance (int64 $default) -}}
    {{- print "WARNING: A leader steps down if its backend stalls for " $tolerance " ms, "
      "instead of " $default " ms with the default values.\n"
      "Raise ttl, or lower grace from " (include "redleader.internal.duration" $grace) ": "
      "see docs/concepts/timing.md#timers-and-defaults." -}}
  {{- end -}}
{{- end -}}

{{/*
Returns a warning if the lock's name refers to an environment variable that follows it, which the kubelet does not
expand. Correcting the order here would change the lock during a rollout.
*/}}
{{- define "redleader.internal.unexpandedLockNote" -}}
  {{- $appEnv := ternary .Values.app.env list .Values.wrap.enabled -}}
  {{- $lock := "" -}}
  {{- $late := list -}}
  {{- range include "redleader.mergedEnv" (list (include "redleader.env" . | fromYamlArray) $appEnv) | fromYamlArray -}}
    {{- if eq .name "REDLEADER_LOCK" -}}
      {{- $lock = get . "value" -}}
    {{- else if contains (printf "$(%s)" .name) $lock -}}
      {{- $late = append $late .name -}}
    {{- end -}}
  {{- end -}}

  {{- with $late -}}
WARNING: $({{ first . }}) is not expanded in the lock's name, because app.env or extraEnv sets it after the lock.
Stop all replicas before you remove that entry or write the name out, because that changes the lock.
  {{- end -}}
{{- end -}}
