{{/* Checks of redleader's environment variables. */}}

{{/*
Rejects configurations that the binary would reject at startup, based on the environment variables that the values
produce. `?` stands for a value that is only known in the pod.
*/}}
{{- define "redleader.internal.checkProgram" -}}
  {{- $variables := include "redleader.env" . | fromYamlArray -}}
  {{- if .Values.wrap.enabled -}}
    {{- range $variable := .Values.app.env -}}
      {{- $variables = append $variables $variable -}}
    {{- end -}}
  {{- end -}}
  {{- range $name, $value := .Values.settings -}}
    {{- $variables = append $variables (dict "name" $name "value" $value) -}}
  {{- end -}}

  {{- $env := dict -}}
  {{- $placeholder := include "redleader.internal.placeholder" . -}}
  {{- range $variable := $variables -}}
    {{- if hasPrefix "REDLEADER_" $variable.name -}}
      {{- $isUnknown := or (hasKey $variable "valueFrom") (regexMatch $placeholder (get $variable "value")) -}}
      {{- $_ := set $env (trimPrefix "REDLEADER_" $variable.name) (ternary "?" $variable.value $isUnknown) -}}
    {{- end -}}
  {{- end -}}

  {{- /* The wrapper shares the app's container, whose envFrom may supply the other half of a pair. */ -}}
  {{- if not (and .Values.wrap.enabled .Values.app.envFrom) -}}
    {{- include "redleader.internal.checkEnvPairs" $env -}}
  {{- end -}}
  {{- include "redleader.internal.checkEnvConflicts" (dict "context" . "env" $env) -}}
  {{- include "redleader.internal.checkAppChecks" (dict "context" . "env" $env) -}}

  {{- $timing := pick $env "TTL" "CLOCK_MARGIN" "RENEW_EVERY" "NODE_TIMEOUT" "GRACE" "QUARANTINE" "APP_GRACE" -}}
  {{- if not (has "?" (values $timing)) -}}
    {{- include "redleader.internal.checkTiming" $env -}}
  {{- end -}}
{{- end -}}

{{/* Rejects a setting without the one that it needs. Takes the environment variables, without REDLEADER_. */}}
{{- define "redleader.internal.checkEnvPairs" -}}
  {{- $env := . -}}
  {{- $needs := dict "REDIS_CERT_FILE" "REDIS_KEY_FILE" "REDIS_KEY_FILE" "REDIS_CERT_FILE" "IF_HELD" "WAIT_AT_MOST" -}}
  {{- range $name, $needed := $needs -}}
    {{- if and (get $env $name) (not (get $env $needed)) -}}
      {{- fail (printf "REDLEADER_%s needs REDLEADER_%s: set both or neither" $name $needed) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Rejects environment variables that conflict with each other or with the values. Of several errors, it reports the one
that sorts first. (dict "context" CONTEXT "env" VARIABLES_WITHOUT_PREFIX)
*/}}
{{- define "redleader.internal.checkEnvConflicts" -}}
  {{- $values := .context.Values -}}
  {{- $env := .env -}}
  {{- $errors := list -}}

  {{- /* Two databases of one server count as the same node. */ -}}
  {{- $withoutComments := regexReplaceAll "#.*" (get $env "REDIS") "" -}}
  {{- $urls := regexFindAll `(?i)(redis|valkey)s?://[^\s,]+` $withoutComments -1 -}}
  {{- $nodes := join "," $urls | include "redleader.internal.listOf" -}}
  {{- $servers := regexReplaceAll "/[0-9]+" $nodes "" | splitList "," -}}
  {{- if ne (len $servers) (len (uniq $servers)) -}}
    {{- $message := "redis.addresses (REDLEADER_REDIS) names a node twice (%s): a server has one vote" -}}
    {{- $errors = append $errors (printf $message (join ", " $servers)) -}}
  {{- end -}}
  {{- if gt (len $servers) 15 -}}
    {{- $errors = append $errors
      "redis.addresses (REDLEADER_REDIS) has more than 15 nodes: three or five are enough" -}}
  {{- end -}}

  {{- if and $env.LEASE (or $env.REDIS $env.REDIS_FILE $env.KUBE_LEASE) -}}
    {{- $errors = append $errors
      "REDLEADER_LEASE and Redis nodes both say where the lock is: set only lease.enabled, or only the nodes" -}}
  {{- end -}}
  {{- $areNamesKnown := not (has "?" (list $env.LEASE $env.LOCK)) -}}
  {{- if and $env.LEASE (ne (get $env "LEASE" | base) $env.LOCK) $areNamesKnown -}}
    {{- $errors = append $errors
      "REDLEADER_LEASE and REDLEADER_LOCK have different names: leave them out, and use lease.name" -}}
  {{- end -}}

  {{- if and $env.PRIORITY $env.PREFER_ZONE -}}
    {{- $errors = append $errors
      "REDLEADER_PRIORITY and preferZones (REDLEADER_PREFER_ZONE) both say who should lead: leave one out" -}}
  {{- end -}}
  {{- if gt (get $env "PREFER_ZONE" | splitList "," | len) 16 -}}
    {{- $errors = append $errors
      "preferZones (REDLEADER_PREFER_ZONE) has more than 16 zones: list only the best ones" -}}
  {{- end -}}

  {{- if and (hasKey $env "REDIS_PASSWORD") (or $env.REDIS_PASSWORD_FILE (not $env.REDIS_PASSWORD)) -}}
    {{- $errors = append $errors (print
      "REDLEADER_REDIS_PASSWORD is empty, or there is a file with the password too: "
      "leave it out, and use redis.existingSecret") -}}
  {{- end -}}

  {{- if and (or $env.WAIT_AT_MOST $env.KEEP_FOR) (not $values.wrap.enabled) -}}
    {{- $errors = append $errors (print
      "REDLEADER_WAIT_AT_MOST and REDLEADER_KEEP_FOR are about a command that redleader runs: "
      "they need wrap.enabled") -}}
  {{- end -}}
  {{- if and (eq (get $env "EXIT_ON_FAILURE") "true") (not $values.wrap.enabled) -}}
    {{- $errors = append $errors
      "REDLEADER_EXIT_ON_FAILURE is about a command that redleader runs: it needs wrap.enabled" -}}
  {{- end -}}

  {{- $detect := ternary $env.APP_DETECT (include "redleader.internal.detect" .context) (hasKey $env "APP_DETECT") -}}
  {{- $detects := not (has (lower $detect) (list "" "off" "false" "no")) -}}
  {{- if and $env.REVISION (or $env.LEASE $values.wrap.enabled (not $detects)) -}}
    {{- $errors = append $errors
      "rolloutHandover (REDLEADER_REVISION) needs a sidecar with Redis nodes and app detection: leave it out" -}}
  {{- end -}}

  {{- if and $env.PROXY_FORWARDED_FOR (not $values.proxy.enabled) -}}
    {{- $errors = append $errors "REDLEADER_PROXY_FORWARDED_FOR is about the proxy: it needs proxy.enabled" -}}
  {{- end -}}
  {{- if and $env.PROXY_DRAIN_TIMEOUT (not $values.proxy.enabled) -}}
    {{- $errors = append $errors "REDLEADER_PROXY_DRAIN_TIMEOUT is about the proxy: it needs proxy.enabled" -}}
  {{- end -}}

  {{- if and $env.KEEP_FOR (has $env.ON_EXIT (list "restart" "release")) -}}
    {{- $errors = append $errors "REDLEADER_KEEP_FOR needs wrap.onExit to be exit: leave one out" -}}
  {{- end -}}
  {{- if and $env.KEEP_FOR (has $env.EXIT_ON_FAILURE (list "on" "true")) -}}
    {{- $errors = append $errors (print
      "REDLEADER_KEEP_FOR cannot be used with wrap.exitOnFailure, which treats every exit as a failure: "
      "leave one out") -}}
  {{- end -}}

  {{- $listenSetting := get ($values.settings | default dict) "REDLEADER_LISTEN" -}}
  {{- $unknownOrProbePort := printf "[?]|:%s$" (include "redleader.internal.port" .context) -}}
  {{- if and (not $listenSetting) (not (regexMatch $unknownOrProbePort $env.LISTEN)) -}}
    {{- $errors = append $errors "REDLEADER_LISTEN is not where the probes come to: set the value listen instead" -}}
  {{- end -}}

  {{- if $errors -}}
    {{- fail (sortAlpha $errors | first) -}}
  {{- end -}}
{{- end -}}

{{/* Rejects durations that conflict. Takes the environment variables, without REDLEADER_. */}}
{{- define "redleader.internal.checkTiming" -}}
  {{- $timing := include "redleader.internal.timingOf" . | fromJson -}}
  {{- $isUnfitForLease := or (lt $timing.ttl 5000.0) (mod (int64 $timing.ttl) 1000) (lt $timing.renew 1000.0) -}}
  {{- $neededValidity := addf $timing.renew $timing.node $timing.node $timing.grace -}}

  {{- if and .LEASE $isUnfitForLease -}}
    {{- $message := print
      "ttl %s and renewEvery (%.0f ms) do not suit a Lease, which counts in seconds: "
      "use whole seconds and at least 5s for ttl, and at least 1s for renewEvery" -}}
    {{- fail (printf $message .TTL $timing.renew) -}}
  {{- else if ge $neededValidity $timing.validity -}}
    {{- $timeouts := mulf 2 $timing.node -}}
    {{- $message := print
      "ttl %s with clockMargin %s is valid for %.0f ms, and renewEvery, twice nodeTimeout and grace "
      "(%.0f + %.0f + %.0f ms) have to be less: lower grace or the others, or raise ttl" -}}
    {{- fail (printf $message .TTL .CLOCK_MARGIN $timing.validity $timing.renew $timeouts $timing.grace) -}}
  {{- else if lt $timing.renew $timing.node -}}
    {{- $message := print
      "renewEvery (%.0f ms) is less than nodeTimeout (%.0f ms): "
      "a node has to answer one round before the next; by default they are ttl/4 and ttl/20" -}}
    {{- fail (printf $message $timing.renew $timing.node) -}}
  {{- else if lt $timing.quarantine $timing.covering -}}
    {{- $message := "quarantine %s is less than %.0fms, which is ttl x (1 + clockMargin): raise it, or leave it out" -}}
    {{- fail (printf $message .QUARANTINE $timing.covering) -}}
  {{- else if .APP_READY -}}
    {{- $appGrace := .APP_GRACE | default "1m" | include "redleader.internal.milliseconds" | float64 -}}
    {{- if lt $appGrace $timing.ttl -}}
      {{- $message := print
        "appReady.grace (REDLEADER_APP_GRACE) is less than ttl %s, "
        "so that appReady.check could miss another leader: raise it" -}}
      {{- fail (printf $message .TTL) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
