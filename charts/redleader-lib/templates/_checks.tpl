{{/* Rejects incompatible values, with a message that names the remedy. Include it once in your own chart. */}}
{{- define "redleader.checks" -}}{{- include "redleader.values" . -}}
{{- include (ternary "redleader.checkLease" "redleader.checkNodes" .Values.lease.enabled) . -}}
{{- include "redleader.checkApp" . -}}
{{- if .Values.proxy.enabled }}{{ include "redleader.checkProxy" . }}{{ end -}}
{{- include "redleader.checkLabels" . -}}
{{- include "redleader.checkHandover" . -}}
{{- if include "redleader.onlyLeaderReady" . -}}
{{- if .Values.pdb.enabled -}}
{{- fail (printf "pdb.enabled blocks every drain for ever in mode %s, where one pod is Ready and it is the one to be drained: leave it out, or use mode label" (include "redleader.mode" .)) -}}
{{- end -}}
{{- include "redleader.checkStrategy" . -}}
{{- end -}}
{{- with .Values.strategy }}{{ if and .rollingUpdate (eq (toString .type) "Recreate") }}{{ fail "strategy.rollingUpdate cannot be used with the type Recreate: leave it out" }}{{ end }}{{ end -}}
{{- include "redleader.checkProgram" . -}}
{{- $_ := include "redleader.terminationGracePeriodSeconds" . -}}
{{- include "redleader.checkRunning" . -}}
{{- end -}}

{{- define "redleader.checkNodes" -}}
{{- if and .Values.redis.addresses .Values.nodes.enabled -}}
{{- fail "redis.addresses and nodes.enabled are both given: leave out the addresses to use the chart's own nodes, or set nodes.enabled to false to use yours" -}}
{{- end -}}
{{- if and (not .Values.redis.addresses) (not (include "redleader.ownNodes" .)) -}}
{{- fail "there are no nodes: list them in redis.addresses, or leave nodes.enabled unset for three of the chart's own" -}}
{{- end -}}
{{- if and (include "redleader.ownNodes" .) (or .Values.redis.username .Values.redis.tls.enabled) -}}
{{- fail "redis.username and redis.tls.enabled are for nodes of yours, and redis.addresses is empty: the chart's own nodes have one user and no TLS" -}}
{{- end -}}
{{- $isTls := contains "rediss://" (include "redleader.urls" . | lower) -}}
{{- if and $isTls .Values.redis.tls.clientCertificate (not .Values.redis.tls.existingSecret) -}}
{{- fail "redis.tls.clientCertificate needs redis.tls.existingSecret: the Secret with tls.crt, tls.key and ca.crt" -}}
{{- end -}}
{{- end -}}

{{- define "redleader.checkApp" -}}
{{- $app := .Values.app -}}
{{- if and .Values.wrap.enabled (not $app.command) -}}
{{- fail "wrap.enabled runs the app under redleader and needs app.command: the command of the image, which a chart cannot know" -}}
{{- end -}}
{{- if and (or $app.port $app.ports $app.command .Values.wrap.enabled) (not $app.image) -}}
{{- fail "app.image is missing: app.port, app.ports, app.command and wrap.enabled configure the app's container, which needs an image" -}}
{{- end -}}
{{- if .Values.wrap.enabled -}}
{{- if $app.lifecycle -}}
{{- fail "app.lifecycle cannot be used with wrap.enabled, where a standby has no running app and the container's hooks are redleader's: leave it out, or use wrap.onElected, wrap.onSteppedDown and wrap.stopSignal" -}}
{{- end -}}
{{- include "redleader.checkWrapped" . -}}
{{- else -}}
{{- range $key := list "exitOnFailure" "onLost" "stopSignal" "stopTarget" "onElected" "onSteppedDown" "hookTimeout" -}}
{{- if get $.Values.wrap $key -}}
{{- fail (printf "wrap.%s is about a command that redleader runs: it needs wrap.enabled" $key) -}}
{{- end -}}
{{- end -}}
{{- if hasPrefix "exec:" (.Values.appReady.check | default "") -}}
{{- fail "appReady.check cannot be exec:… in a sidecar, because redleader's image contains no other executable: use http://127.0.0.1:PORT/PATH or file:PATH, or wrap.enabled" -}}
{{- end -}}
{{- end -}}
{{- if regexMatch "^(127\\.|localhost:|\\[::1\\])" .Values.listen -}}
{{- fail (printf "listen %s cannot be reached by the kubelet, whose probes come to the pod's address: use :%s" .Values.listen (include "redleader.port" .)) -}}
{{- end -}}
{{- $ours := include "redleader.port" . | int64 -}}
{{- $names := list "redleader" -}}{{- $usedPorts := list (printf "%d/TCP" $ours) -}}
{{- range include "redleader.ports" . | fromJsonArray -}}
{{- $port := printf "%d/%s" (int64 .port) (.protocol | default "TCP") -}}
{{- if eq $port (first $usedPorts) -}}
{{- fail (printf "the app's port %d is redleader's own: set listen to another one, such as :%d" (int64 .port) (ternary (ternary 9799 9798 $.Values.proxy.enabled) 9797 (eq $ours 9797))) -}}
{{- else if has $port $usedPorts -}}
{{- fail (printf "app.ports has the port %s twice: leave one out" $port) -}}
{{- else if has .name $names -}}
{{- fail (printf "app.ports cannot have the name %s, which another port of the pod has: choose another one" .name) -}}
{{- end -}}
{{- $names = append $names .name -}}{{- $usedPorts = append $usedPorts $port -}}
{{- end -}}
{{- end -}}

{{/* Rejects overrides of the labels that Services select pods by. */}}
{{- define "redleader.checkLabels" -}}
{{- $reserved := append (include "redleader.selectorLabels" . | fromYaml | keys) "redleader.dev/role" -}}
{{- /* While the proxy is being turned off, this label would put standbys without it into the Service of all replicas. */ -}}
{{- if and (not .Values.proxy.enabled) (include "redleader.openProxyPorts" . | fromJsonArray) -}}
{{- $reserved = append $reserved "redleader.dev/proxy" -}}
{{- end -}}
{{- range $value := list "commonLabels" "podLabels" -}}
{{- range $key, $_ := get $.Values $value | default dict -}}
{{- if has $key $reserved -}}
{{- fail (printf "%s cannot have %s, by which Services and Deployments find their pods: leave it out" $value $key) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Rejects strategies that deadlock: if only the leader is Ready, a new pod cannot become Ready until the old leader is
gone.
*/}}
{{- define "redleader.checkStrategy" -}}
{{- with .Values.strategy -}}
{{- $unavailable := (.rollingUpdate | default dict).maxUnavailable | toString -}}
{{- if and (ne (toString .type) "Recreate") (ne $unavailable "100%") -}}
{{- fail (printf "strategy %s deadlocks in mode %s: a new pod is never Ready while the old one leads, so the old one is never stopped; use Recreate, or RollingUpdate with maxUnavailable 100%%, or mode label" (toJson .) (include "redleader.mode" $)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Rejects configurations that the binary would reject at startup, based on the environment variables that the values
produce. `?` stands for a value that is only known in the pod.
*/}}
{{- define "redleader.checkProgram" -}}
{{- $env := dict -}}{{- $variables := include "redleader.env" . | fromYamlArray -}}
{{- range ternary .Values.app.env list .Values.wrap.enabled }}{{ $variables = append $variables . }}{{ end -}}
{{- range $name, $value := .Values.settings }}{{ $variables = append $variables (dict "name" $name "value" $value) }}{{ end -}}
{{- range $variables -}}
{{- if hasPrefix "REDLEADER_" .name }}{{ $_ := set $env (trimPrefix "REDLEADER_" .name) (ternary "?" .value (or (hasKey . "valueFrom") (regexMatch (include "redleader.placeholder" .) (get . "value")))) }}{{ end -}}
{{- end -}}
{{- $servers := regexReplaceAll "/[0-9]+" (regexFindAll `(?i)(redis|valkey)s?://[^\s,]+` (regexReplaceAll "#.*" (get $env "REDIS") "") -1 | join "," | include "redleader.listOf") "" | splitList "," -}}
{{- $detect := ternary $env.APP_DETECT (include "redleader.detect" .) (hasKey $env "APP_DETECT") -}}
{{- $detects := not (has (lower $detect) (list "" "off" "false" "no")) -}}
{{- $isPartial := and .Values.wrap.enabled .Values.app.envFrom -}}
{{- range $name, $other := dict "REDIS_CERT_FILE" "REDIS_KEY_FILE" "REDIS_KEY_FILE" "REDIS_CERT_FILE" "IF_HELD" "WAIT_AT_MOST" -}}
{{- if and (get $env $name) (not (get $env $other)) (not $isPartial) }}{{ fail (printf "REDLEADER_%s needs REDLEADER_%s: set both or neither" $name $other) }}{{ end -}}
{{- end -}}
{{- range $reason, $applies := dict
  (printf "redis.addresses (REDLEADER_REDIS) names a node twice (%s): a server has one vote" (join ", " $servers)) (ne (len $servers) (len (uniq $servers)))
  "redis.addresses (REDLEADER_REDIS) has more than 15 nodes: three or five are enough" (gt (len $servers) 15)
  "REDLEADER_LEASE and Redis nodes both say where the lock is: set only lease.enabled, or only the nodes" (and $env.LEASE (or $env.REDIS $env.REDIS_FILE $env.KUBE_LEASE))
  "REDLEADER_LEASE and REDLEADER_LOCK have different names: leave them out, and use lease.name" (and $env.LEASE (ne (get $env "LEASE" | base) $env.LOCK) (not (has "?" (list $env.LEASE $env.LOCK))))
  "REDLEADER_PRIORITY and preferZones (REDLEADER_PREFER_ZONE) both say who should lead: leave one out" (and $env.PRIORITY $env.PREFER_ZONE)
  "preferZones (REDLEADER_PREFER_ZONE) has more than 16 zones: list only the best ones" (gt (get $env "PREFER_ZONE" | splitList "," | len) 16)
  "REDLEADER_REDIS_PASSWORD is empty, or there is a file with the password too: leave it out, and use redis.existingSecret" (and (hasKey $env "REDIS_PASSWORD") (or $env.REDIS_PASSWORD_FILE (not $env.REDIS_PASSWORD)))
  "REDLEADER_WAIT_AT_MOST and REDLEADER_KEEP_FOR are about a command that redleader runs: they need wrap.enabled" (and (or $env.WAIT_AT_MOST $env.KEEP_FOR) (not .Values.wrap.enabled))
  "REDLEADER_EXIT_ON_FAILURE is about a command that redleader runs: it needs wrap.enabled" (and (eq (get $env "EXIT_ON_FAILURE") "true") (not .Values.wrap.enabled))
  "rolloutHandover (REDLEADER_REVISION) needs a sidecar with Redis nodes and app detection: leave it out" (and $env.REVISION (or $env.LEASE .Values.wrap.enabled (not $detects)))
  "REDLEADER_PROXY_FORWARDED_FOR is about the proxy: it needs proxy.enabled" (and $env.PROXY_FORWARDED_FOR (not .Values.proxy.enabled))
  "REDLEADER_PROXY_DRAIN_TIMEOUT is about the proxy: it needs proxy.enabled" (and $env.PROXY_DRAIN_TIMEOUT (not .Values.proxy.enabled))
  "REDLEADER_KEEP_FOR needs wrap.onExit to be exit: leave one out" (and $env.KEEP_FOR (has $env.ON_EXIT (list "restart" "release")))
  "REDLEADER_KEEP_FOR cannot be used with wrap.exitOnFailure, which treats every exit as a failure: leave one out" (and $env.KEEP_FOR (has $env.EXIT_ON_FAILURE (list "on" "true")))
  "REDLEADER_LISTEN is not where the probes come to: set the value listen instead" (and (not (get (.Values.settings | default dict) "REDLEADER_LISTEN")) (not (regexMatch (printf "[?]|:%s$" (include "redleader.port" .)) $env.LISTEN))) -}}
{{- if $applies }}{{ fail $reason }}{{ end -}}
{{- end -}}
{{- include "redleader.checkAppChecks" (dict "context" . "env" $env) -}}
{{- if not (has "?" (pick $env "TTL" "CLOCK_MARGIN" "RENEW_EVERY" "NODE_TIMEOUT" "GRACE" "QUARANTINE" "APP_GRACE" | values)) }}{{ include "redleader.checkTiming" $env }}{{ end -}}
{{- end -}}

{{- define "redleader.checkTiming" -}}
{{- $timing := include "redleader.timingOf" . | fromJson -}}
{{- if and .LEASE (or (lt $timing.ttl 5000.0) (mod (int64 $timing.ttl) 1000) (lt $timing.renew 1000.0)) -}}
{{- fail (printf "ttl %s and renewEvery (%.0f ms) do not suit a Lease, which counts in seconds: use whole seconds and at least 5s for ttl, and at least 1s for renewEvery" .TTL $timing.renew) -}}
{{- else if ge (addf $timing.renew $timing.node $timing.node $timing.grace) $timing.validity -}}
{{- fail (printf "ttl %s with clockMargin %s is valid for %.0f ms, and renewEvery, twice nodeTimeout and grace (%.0f + %.0f + %.0f ms) have to be less: lower grace or the others, or raise ttl" .TTL .CLOCK_MARGIN $timing.validity $timing.renew (mulf 2 $timing.node) $timing.grace) -}}
{{- else if lt $timing.renew $timing.node -}}
{{- fail (printf "renewEvery (%.0f ms) is less than nodeTimeout (%.0f ms): a node has to answer one round before the next; by default they are ttl/4 and ttl/20" $timing.renew $timing.node) -}}
{{- else if lt $timing.quarantine $timing.covering -}}
{{- fail (printf "quarantine %s is less than %.0fms, which is ttl x (1 + clockMargin): raise it, or leave it out" .QUARANTINE $timing.covering) -}}
{{- else if and .APP_READY (lt (.APP_GRACE | default "1m" | include "redleader.milliseconds" | float64) $timing.ttl) -}}
{{- fail (printf "appReady.grace (REDLEADER_APP_GRACE) is less than ttl %s, so that appReady.check could miss another leader: raise it" .TTL) -}}
{{- end -}}
{{- end -}}
