{{/*
The probes of a wrapped app. The kubelet cannot run them, because a standby has no running app. The leader's wrapper
therefore gets them as its startup check, readiness check and liveness check.
*/}}

{{/*
Returns the key of the probe that becomes the startup check, if any. An image without the readiness check needs its
startup check to hold requests.
*/}}
{{- define "redleader.startupProbeKey" -}}
{{- if and .Values.proxy.enabled .Values.proxy.startupCheck -}}
{{- else if .Values.app.startupProbe -}}
startupProbe
{{- else if and .Values.proxy.enabled .Values.app.readinessProbe (include "redleader.isImageBefore" (dict "context" . "minor" 7)) -}}
readinessProbe
{{- end -}}
{{- end -}}

{{/* Returns the environment variables with the checks of a wrapped app, or with the probes that a sidecar runs. */}}
{{- define "redleader.probeEnv" -}}
{{- $checks := dict -}}
{{- if .Values.wrap.enabled -}}
{{- if .Values.app.livenessProbe -}}
{{- $_ := set $checks "LIVENESS_CHECK" (include "redleader.wrappedProbe" (dict "context" . "key" "livenessProbe") | fromJson) -}}
{{- end -}}
{{- if and .Values.app.readinessProbe (not (include "redleader.isImageBefore" (dict "context" . "minor" 7))) -}}
{{- $_ := set $checks "READINESS_CHECK" (include "redleader.wrappedProbe" (dict "context" . "key" "readinessProbe") | fromJson) -}}
{{- end -}}
{{- with $key := include "redleader.startupProbeKey" . -}}
{{- $startup := include "redleader.wrappedProbe" (dict "context" $ "key" $key) | fromJson -}}
{{- /* A readiness probe never makes the kubelet kill an app, so it must not shorten the start budget. */ -}}
{{- $liveness := $checks.LIVENESS_CHECK -}}
{{- if and (eq $key "readinessProbe") $liveness -}}
{{- if gt (include "redleader.startBudget" $liveness | int64) (include "redleader.startBudget" $startup | int64) -}}
{{- $startup = merge (omit $startup "initialDelaySeconds" "periodSeconds" "failureThreshold") (pick $liveness "initialDelaySeconds" "periodSeconds" "failureThreshold") -}}
{{- end -}}
{{- end -}}
{{- $_ := set $checks "PROXY_STARTUP_CHECK" $startup -}}
{{- end -}}
{{- else if .RedleaderDetect -}}
{{- $checks = (include "redleader.sidecarProbes" . | fromJson).checks -}}
{{- end -}}
{{- /* The name is not POD_IP, for the reason given at `redleader.proxyEnv`. */ -}}
{{- $host := `"host":"$(POD_PROBE_IP)"` -}}
{{- if contains $host (toJson $checks) }}
- name: POD_PROBE_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- end }}
{{- range $variable, $probe := $checks }}
{{- /* The kubelet expands references in an environment variable, and only the host's is meant for that. */}}
- name: REDLEADER_{{ $variable }}
  value: {{ toJson $probe | replace "$" "$$" | replace (replace "$" "$$" $host) $host | quote }}
{{- end }}
{{- end -}}

{{/* Returns the seconds after which the kubelet would kill a container that never passes this probe. */}}
{{- define "redleader.startBudget" -}}
{{- add (int64 .initialDelaySeconds) (mul (int64 .periodSeconds | default 10) (int64 .failureThreshold | default 3)) -}}
{{- end -}}

{{/*
Returns one of the app's probes as JSON, with its port name, default host and command resolved as the kubelet does.
(dict "context" CONTEXT "key" KEY)
*/}}
{{- define "redleader.wrappedProbe" -}}
{{- $values := .context.Values -}}
{{- $ports := dict -}}
{{- range include "redleader.ports" .context | fromJsonArray }}{{ $_ := set $ports .name .port }}{{ end -}}
{{- range include "redleader.proxiedPorts" .context | fromJsonArray }}{{ $_ := set $ports .direct .port }}{{ end -}}
{{- $probe := include "redleader.validProbe" (dict "name" (print "app." .key) "probe" (get $values.app .key) "ports" $ports) | fromJson -}}
{{- /* With the proxy, the binary's default host is already the pod's address. */ -}}
{{- if not $values.proxy.enabled -}}
{{- /* The binary treats both handlers alike, and only tcpSocket has a host. */ -}}
{{- with $probe.grpc }}{{ $probe = set (omit $probe "grpc") "tcpSocket" (pick . "port") }}{{ end -}}
{{- range list $probe.httpGet $probe.tcpSocket | compact }}{{ $_ := set . "host" (.host | default "$(POD_PROBE_IP)") }}{{ end -}}
{{- end -}}
{{- with $probe.exec -}}
{{- $words := list -}}
{{- range .command }}{{ $words = append $words (include "redleader.expandStatic" (dict "text" . "env" $values.app.env)) }}{{ end -}}
{{- $_ := set . "command" $words -}}
{{- end -}}
{{- toJson $probe -}}
{{- end -}}

{{/*
Expands `$(NAME)` and `$$` as the kubelet does in a probe's command. An environment variable with `valueFrom` is empty,
and a reference to an unknown one stays. (dict "text" TEXT "env" VARIABLES)
*/}}
{{- define "redleader.expandStatic" -}}
{{- $replacements := dict "$$" "$" -}}
{{- range .env }}{{ $_ := set $replacements (printf "$(%s)" .name) (get . "value") }}{{ end -}}
{{- range regexFindAll `\$\$|\$\([^)]*\)|\$|[^$]+` .text -1 }}{{ ternary (get $replacements .) . (hasKey $replacements .) }}{{ end -}}
{{- end -}}

{{/*
Validates a probe, which the API server never sees, and returns it as JSON without null fields. "ports" has the numbers
of the ports that it may name. (dict "name" NAME "probe" PROBE "ports" PORTS)
*/}}
{{- define "redleader.validProbe" -}}
{{- $handlers := dict "httpGet" (list "port" "path" "host" "scheme" "httpHeaders") "tcpSocket" (list "port" "host") "exec" (list "command") "grpc" (list "port" "service") -}}
{{- $numbers := list "initialDelaySeconds" "timeoutSeconds" "periodSeconds" "failureThreshold" "successThreshold" "terminationGracePeriodSeconds" -}}
{{- $probe := include "redleader.knownFields" (dict "name" .name "map" .probe "fields" (concat (keys $handlers | sortAlpha) $numbers)) | fromJson -}}
{{- $given := list -}}
{{- range $field, $value := $probe -}}
{{- if hasKey $handlers $field -}}
{{- $given = append $given $field -}}
{{- else -}}
{{- $rule := dict "form" "number" "literal" true "pattern" `\d{1,10}` "from" 0 "to" 2147483647 "must" "be a whole number from %d to %d" -}}
{{- include "redleader.applyRule" (dict "rule" $rule "in" $probe "key" $field "name" (print $.name "." $field)) -}}
{{- end -}}
{{- end -}}
{{- if ne (len $given) 1 }}{{ fail (printf "%s must have exactly one of httpGet, tcpSocket, exec and grpc: set the others to null" .name) }}{{ end -}}
{{- $kind := first $given -}}{{- $name := print .name "." $kind -}}
{{- $handler := include "redleader.knownFields" (dict "name" $name "map" (get $probe $kind) "fields" (get $handlers $kind)) | fromJson -}}
{{- include (ternary "redleader.checkProbeCommand" "redleader.checkProbeRequest" (eq $kind "exec")) (dict "name" $name "handler" $handler "ports" .ports) -}}
{{- set $probe $kind $handler | toJson -}}
{{- end -}}

{{/* Returns a map as JSON without its null fields, and rejects unknown ones. (dict "name" NAME "map" MAP "fields" FIELDS) */}}
{{- define "redleader.knownFields" -}}
{{- if not (kindIs "map" .map) }}{{ fail (printf "%s must be a map, with lines of the form KEY: VALUE" .name) }}{{ end -}}
{{- $known := dict -}}
{{- range $field, $value := .map -}}
{{- if kindIs "invalid" $value -}}
{{- else if has $field $.fields -}}
{{- $_ := set $known $field $value -}}
{{- else -}}
{{- fail (printf "%s.%s is not a field that redleader supports: remove it, or use one of %s" $.name $field (join ", " $.fields)) -}}
{{- end -}}
{{- end -}}
{{- toJson $known -}}
{{- end -}}

{{/* Validates an `exec` handler in place. */}}
{{- define "redleader.checkProbeCommand" -}}
{{- $text := dict "verbatim" true "must" "be text and not a list or a map" -}}
{{- include "redleader.followPath" (dict "rule" $text "in" .handler "path" (list "command[]") "name" (print .name ".")) -}}
{{- if not (.handler.command | default list | first) }}{{ fail (printf "%s.command must be a list that begins with an executable" .name) }}{{ end -}}
{{- end -}}

{{/* Validates any other handler in place, and replaces the name of its port with the number. */}}
{{- define "redleader.checkProbeRequest" -}}
{{- $handler := .handler -}}
{{- $port := get .ports (toString $handler.port) | default $handler.port | toJson | trimAll `"` -}}
{{- if not (and (regexMatch `^\d{1,5}$` $port) (ge (atoi $port) 1) (le (atoi $port) 65535)) -}}
{{- $names := ternary "" (printf ", or the name of a port in app.port or app.ports (%s)" (keys .ports | sortAlpha | join ", ")) (empty .ports) -}}
{{- fail (printf "%s.port must be a port number from 1 to 65535%s" .name $names) -}}
{{- end -}}
{{- $_ := set $handler "port" (atoi $port) -}}
{{- range $path, $rule := dict
  "scheme" (dict "oneOf" (list "HTTP" "HTTPS"))
  "host" (dict "pattern" `[\w.-]+|[[:xdigit:].]*(:[[:xdigit:].]*){2,7}` "literal" true "must" "be an IP address or a host name, without a port")
  "path" (dict "verbatim" true "never" `\p{Cc}` "must" "be a path such as /healthz")
  "service" (dict "verbatim" true "must" "be text and not a list or a map")
  "httpHeaders[]" (dict "map" true "needs" (list "name"))
  "httpHeaders[].name" (dict "pattern" `[\w-]+` "literal" true "must" "be the name of a header: letters, digits and -")
  "httpHeaders[].value" (dict "verbatim" true "never" `[^\P{Cc}\t]` "must" "be one line of text") -}}
{{- include "redleader.followPath" (dict "rule" $rule "in" $handler "path" (splitList "." $path) "name" (print $.name ".")) -}}
{{- end -}}
{{- range $handler.httpHeaders }}{{ $_ := include "redleader.knownFields" (dict "name" (print $.name ".httpHeaders[]") "map" . "fields" (list "name" "value")) }}{{ end -}}
{{- end -}}

{{/* Rejects the probes and settings of a wrapped app if they are invalid, or if the image is too old for them. */}}
{{- define "redleader.checkWrapped" -}}
{{- $needs06 := ternary (list "wrap.stopTarget auto") list (eq (toString .Values.wrap.stopTarget) "auto") -}}
{{- range $key := list "livenessProbe" "startupProbe" "readinessProbe" -}}
{{- if get $.Values.app $key -}}
{{- $_ := include "redleader.wrappedProbe" (dict "context" $ "key" $key) -}}
{{- $needs06 = append $needs06 (printf "app.%s with wrap.enabled" $key) -}}
{{- end -}}
{{- end -}}
{{- if and $needs06 (include "redleader.isImageBefore" (dict "context" . "minor" 6)) -}}
{{- fail (printf "%s needs redleader 0.6.0 or newer, and image.tag is %s: remove the tag or the value" (first $needs06) .Values.image.tag) -}}
{{- else if and .Values.wrap.exitOnFailure (include "redleader.isImageBefore" (dict "context" . "minor" 7)) -}}
{{- fail (printf "wrap.exitOnFailure needs redleader 0.7.0 or newer, and image.tag is %s: remove the tag, or use wrap.onExit instead" .Values.image.tag) -}}
{{- else if and .Values.wrap.stopTarget (include "redleader.isImageBefore" (dict "context" . "minor" 4)) -}}
{{- fail (printf "wrap.stopTarget needs redleader 0.4.0 or newer, and image.tag is %s: remove the tag or the value" .Values.image.tag) -}}
{{- end -}}
{{- end -}}

{{/*
Rejects checks that the binary would reject or ignore, whichever value sets them. "env" is that of
`redleader.checkProgram`. (dict "context" CONTEXT "env" VARIABLES)
*/}}
{{- define "redleader.checkAppChecks" -}}
{{- $values := .context.Values -}}{{- $isOld := include "redleader.isImageBefore" (dict "context" .context "minor" 6) -}}
{{- $tooOld := printf "needs redleader 0.6.0 or newer, and image.tag is %v: remove the tag or the value" $values.image.tag -}}
{{- if and $isOld (eq (get .env "STOP_TARGET") "auto") }}{{ fail (print "REDLEADER_STOP_TARGET auto " $tooOld) }}{{ end -}}
{{- range $variable := ternary (list "EXIT_ON_FAILURE" "READINESS_CHECK" "PROXY_FORWARDED_FOR") list (include "redleader.isImageBefore" (dict "context" .context "minor" 7) | eq "true") -}}
{{- if not (has (get $.env $variable) (list "" "false")) -}}
{{- fail (printf "REDLEADER_%s needs redleader 0.7.0 or newer, and image.tag is %v: remove the tag or the value" $variable $values.image.tag) -}}
{{- end -}}
{{- end -}}
{{- range $variable, $json := pick .env "APP_READINESS_PROBE" "APP_STARTUP_PROBE" -}}
  {{- $name := print "REDLEADER_" $variable -}}
  {{- if $values.wrap.enabled -}}
    {{- fail (printf "%s is for a sidecar: with wrap.enabled, use app.readinessProbe and app.startupProbe" $name) -}}
  {{- else if ne $json "?" -}}
    {{- $probe := fromJson $json -}}
    {{- if not (or $probe.httpGet $probe.tcpSocket) -}}
      {{- fail (printf "%s must be an httpGet or tcpSocket probe as JSON" $name) -}}
    {{- end -}}
    {{- $_ := include "redleader.validProbe" (dict "name" $name "probe" $probe "ports" dict) -}}
  {{- end -}}
{{- end -}}
{{- range $variable, $check := pick .env "LIVENESS_CHECK" "READINESS_CHECK" "PROXY_STARTUP_CHECK" -}}
{{- $isLiveness := eq $variable "LIVENESS_CHECK" -}}{{- $isStartup := eq $variable "PROXY_STARTUP_CHECK" -}}{{- $isJson := hasPrefix "{" $check -}}
{{- $name := ternary "proxy.startupCheck" (print "REDLEADER_" $variable) (and $isStartup (eq $check (toString $values.proxy.startupCheck))) -}}
{{- if not (or $isStartup $values.wrap.enabled) -}}
{{- fail (printf "%s is about a command that redleader runs: it needs wrap.enabled; with a sidecar, use app.%s" $name (ternary "livenessProbe" "readinessProbe" $isLiveness)) -}}
{{- else if not (or $values.wrap.enabled $values.proxy.enabled) -}}
{{- fail (printf "%s has no effect in a sidecar without the proxy: it needs proxy.enabled or wrap.enabled" $name) -}}
{{- else if and $isOld (or $isLiveness $isJson (not $values.proxy.enabled)) -}}
{{- fail (printf "%s%s %s" $name (ternary "" (ternary " as JSON" " without proxy.enabled" $isJson) $isLiveness) $tooOld) -}}
{{- else if and (hasPrefix "/" $check) (not $values.proxy.enabled) -}}
{{- fail (printf "%s can be a path only with proxy.enabled: write a URL such as http://127.0.0.1:8080/healthz" $name) -}}
{{- else if $isJson -}}
{{- $probe := fromJson $check -}}
{{- if hasKey $probe "Error" }}{{ fail (printf "%s must be valid JSON: put double quotes around names and texts" $name) }}{{ end -}}
{{- $_ := include "redleader.validProbe" (dict "name" $name "probe" $probe "ports" dict) -}}
{{- if and $probe.exec (not $values.wrap.enabled) -}}
{{- fail (printf "%s cannot be an exec probe in a sidecar, because redleader's image contains no other executable: use httpGet or tcpSocket, or wrap.enabled" $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns text for NOTES.txt on the parts of the app's probes that have no effect, or another one. */}}
{{- define "redleader.probeNotes" -}}{{- include "redleader.values" . -}}
{{- $notes := list (include "redleader.sidecarProbeNote" .) | compact -}}
{{- $overridden := list -}}
{{- range concat (.Values.extraEnv | default list) (.Values.app.env | default list) }}{{ $overridden = append $overridden .name }}{{ end -}}
{{- $startupKey := include "redleader.startupProbeKey" . -}}{{- $isOld := include "redleader.isImageBefore" (dict "context" . "minor" 7) -}}
{{- $variables := dict "livenessProbe" "LIVENESS_CHECK" "startupProbe" "PROXY_STARTUP_CHECK" "readinessProbe" (ternary "READINESS_CHECK" "PROXY_STARTUP_CHECK" (empty $isOld)) -}}
{{- range $key, $probe := ternary (pick .Values.app "livenessProbe" "startupProbe" "readinessProbe") dict .Values.wrap.enabled -}}
{{- $variable := print "REDLEADER_" (get $variables $key) -}}
{{- $isStartup := eq $variable "REDLEADER_PROXY_STARTUP_CHECK" -}}{{- $isReadiness := eq $key "readinessProbe" -}}
{{- if not $probe -}}
{{- else if and $isReadiness $isOld (not $.Values.proxy.enabled) -}}
{{- $notes = append $notes "app.readinessProbe has no effect with wrap.enabled and without proxy.enabled: the leader gets requests while its app starts." -}}
{{- else if has $variable $overridden -}}
{{- $notes = append $notes (printf "app.%s has no effect, because the environment variable %s replaces it." $key $variable) -}}
{{- else if and $isStartup (not $startupKey) -}}
{{- $notes = append $notes (printf "app.%s has no effect, because proxy.startupCheck is the startup check. If the app starts slowly, raise appReady.grace." $key) -}}
{{- else if and $isStartup (ne $key $startupKey) -}}
{{- $notes = append $notes "app.readinessProbe has no effect, because app.startupProbe is the startup check." -}}
{{- else -}}
{{- if not $isReadiness -}}
{{- else if $isStartup -}}
{{- $notes = append $notes "app.readinessProbe is the startup check: a leader steps down if it does not pass in time, and a later failure has no effect." -}}
{{- else if $.Values.proxy.enabled -}}
{{- $notes = append $notes "Requests wait for app.readinessProbe after each start of the app, and a later failure does not stop them." -}}
{{- else -}}
{{- $notes = append $notes "app.readinessProbe holds no requests with wrap.enabled and without proxy.enabled: the leader gets them while its app starts." -}}
{{- end -}}
{{- if $probe.grpc -}}
{{- $notes = append $notes (printf "app.%s.grpc only checks that the port accepts connections. To check the service, use exec with grpc_health_probe." $key) -}}
{{- end -}}
{{- if gt (int64 $probe.successThreshold) 1 }}{{ $notes = append $notes (printf "app.%s.successThreshold has no effect: one success is enough." $key) }}{{ end -}}
{{- if and $probe.terminationGracePeriodSeconds (or $isOld $isReadiness) }}{{ $notes = append $notes (printf "app.%s.terminationGracePeriodSeconds has no effect: stopTimeout applies." $key) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- join "\n" $notes -}}
{{- end -}}
