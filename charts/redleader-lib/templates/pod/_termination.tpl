{{/* The pod's termination grace period. */}}

{{/* Returns the configured or default period, and rejects one that would cut the shutdown short. */}}
{{- define "redleader.terminationGracePeriodSeconds" -}}
  {{- include "redleader.values" . -}}
  {{- $values := .Values -}}
  {{- $needed := include "redleader.internal.terminationNeeded" . | int64 -}}
  {{- $period := include "redleader.internal.terminationDefault" . | int64 -}}
  {{- if not (kindIs "invalid" $values.terminationGracePeriodSeconds) -}}
    {{- $period = int64 $values.terminationGracePeriodSeconds -}}
  {{- end -}}
  {{- if $values.growsTerminationPeriod -}}
    {{- $period = max $period $needed -}}
  {{- end -}}

  {{- if ge $period $needed -}}
    {{- $period -}}
  {{- else if $values.proxy.enabled -}}
    {{- $routingDelay := $values.proxy.routingDelay | default "5s" -}}
    {{- $drainTimeout := $values.proxy.drainTimeout | default $values.stopTimeout -}}
    {{- $message := print
      "terminationGracePeriodSeconds %d is less than %d, which the handover, the app's shutdown and the proxy's last "
      "requests can take with proxy.enabled, proxy.routingDelay %s, proxy.drainTimeout %s, stopTimeout %s and ttl %s: "
      "raise it to %d, or lower those" -}}
    {{- fail (printf $message $period $needed $routingDelay $drainTimeout $values.stopTimeout $values.ttl $needed) -}}
  {{- else -}}
    {{- $handoverDelay := include "redleader.internal.handoverDelay" . -}}
    {{- $message := print
      "terminationGracePeriodSeconds %d is less than %d, which drain, stopTimeout %s (or handoverDelay %s) "
      "and the end of an election with ttl %s can take together: raise it to %d, or lower those" -}}
    {{- fail (printf $message $period $needed $values.stopTimeout $handoverDelay $values.ttl $needed) -}}
  {{- end -}}
{{- end -}}

{{/* Returns the minimum period, in whole seconds. */}}
{{- define "redleader.internal.terminationNeeded" -}}
  {{- $timing := include "redleader.internal.timing" . | fromJson -}}
  {{- $proxy := ternary .Values.proxy dict .Values.proxy.enabled -}}
  {{- $handover := include "redleader.internal.handoverDelay" . | include "redleader.internal.milliseconds" | int64 -}}

  {{- /* `redleader drain` runs first. Then the app stops or a handover ends, and then the election shuts down. */ -}}
  {{- $preStop := $proxy.routingDelay | default "5s" | include "redleader.internal.milliseconds" | int64 -}}
  {{- $appShutdown := max (int64 $timing.stop) $handover -}}
  {{- $electionShutdown := add (int64 $timing.ttl) (mul 2 (int64 $timing.node)) 2000 -}}
  {{- $total := add $preStop $appShutdown $electionShutdown -}}

  {{- /*
  The proxy adds two drain timeouts: the app stops only after the handover, and the proxy then finishes its requests,
  for at most the TTL and one drain timeout.
  */ -}}
  {{- if .Values.proxy.enabled -}}
    {{- $drainTimeout := $proxy.drainTimeout | default .Values.stopTimeout -}}
    {{- $drain := include "redleader.internal.milliseconds" $drainTimeout | int64 -}}
    {{- $total = add $total (mul 2 $drain) -}}
  {{- end -}}
  {{- include "redleader.internal.wholeSeconds" $total -}}
{{- end -}}

{{/*
Returns the default period with the proxy, in whole seconds. It adds to the minimum the time for which a terminating
replica can hold requests while another one stops or starts its app. A shorter period fails only those requests, so it
is accepted.
*/}}
{{- define "redleader.internal.terminationDefault" -}}
  {{- $timing := include "redleader.internal.timing" . | fromJson -}}

  {{- $appStop := 0 -}}
  {{- if .Values.wrap.enabled -}}
    {{- $givenGrace := include "redleader.internal.grace" . | include "redleader.internal.milliseconds" | int64 -}}
    {{- $grace := $givenGrace | default (int64 $timing.grace) -}}
    {{- $hookSetting := .Values.wrap.hookTimeout | default "" -}}
    {{- $givenHookTimeout := include "redleader.internal.milliseconds" $hookSetting | int64 -}}
    {{- $hookTimeout := $givenHookTimeout | default (div $grace 2) -}}
    {{- /* The hook timeout counts twice: for this replica's own step-down, and in the hold limit. */ -}}
    {{- $appStop = add (int64 $timing.stop) (mul 2 $hookTimeout) -}}
  {{- end -}}

  {{- $appStart := 0 -}}
  {{- if or .Values.wrap.enabled .Values.proxy.startupCheck -}}
    {{- $appStart = .Values.appReady.grace | default "1m" | include "redleader.internal.milliseconds" | int64 -}}
  {{- end -}}

  {{- $held := include "redleader.internal.wholeSeconds" (add $appStop $appStart) | int64 -}}
  {{- add (include "redleader.internal.terminationNeeded" . | int64) $held -}}
{{- end -}}
