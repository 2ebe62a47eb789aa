{{/* Validation of the probes that redleader runs, which the API server never sees. */}}

{{/*
Validates a probe, and returns it as JSON without null fields. "ports" has the numbers of the ports that it may name.
(dict "name" NAME "probe" PROBE "ports" PORTS)
*/}}
{{- define "redleader.internal.validProbe" -}}
  {{- $handlerFields := dict
    "httpGet" (list "port" "path" "host" "scheme" "httpHeaders")
    "tcpSocket" (list "port" "host")
    "exec" (list "command")
    "grpc" (list "port" "service") -}}
  {{- $numberFields := list
    "initialDelaySeconds" "timeoutSeconds" "periodSeconds"
    "failureThreshold" "successThreshold" "terminationGracePeriodSeconds" -}}
  {{- $fields := concat (keys $handlerFields | sortAlpha) $numberFields -}}
  {{- $probe := include "redleader.internal.knownFields"
    (dict "name" .name "map" .probe "fields" $fields) | fromJson -}}

  {{- $numberRule := dict
    "form" "number" "literal" true "pattern" `\d{1,10}` "from" 0 "to" 2147483647
    "must" "be a whole number from %d to %d" -}}
  {{- $kinds := list -}}
  {{- range $field, $_ := $probe -}}
    {{- if hasKey $handlerFields $field -}}
      {{- $kinds = append $kinds $field -}}
    {{- else -}}
      {{- $name := print $.name "." $field -}}
      {{- include "redleader.internal.applyRule" (dict "rule" $numberRule "in" $probe "key" $field "name" $name) -}}
    {{- end -}}
  {{- end -}}
  {{- if ne (len $kinds) 1 -}}
    {{- fail (printf "%s must have exactly one of httpGet, tcpSocket and exec: set the others to null" .name) -}}
  {{- end -}}

  {{- $kind := first $kinds -}}
  {{- $name := print .name "." $kind -}}
  {{- $arguments := dict "name" $name "map" (get $probe $kind) "fields" (get $handlerFields $kind) -}}
  {{- $handler := include "redleader.internal.knownFields" $arguments | fromJson -}}
  {{- if eq $kind "exec" -}}
    {{- include "redleader.internal.checkProbeCommand" (dict "name" $name "handler" $handler) -}}
  {{- else -}}
    {{- include "redleader.internal.checkProbeRequest" (dict "name" $name "handler" $handler "ports" .ports) -}}
  {{- end -}}
  {{- set $probe $kind $handler | toJson -}}
{{- end -}}

{{/*
Returns a map as JSON without its null fields, and rejects unknown ones. (dict "name" NAME "map" MAP "fields" FIELDS)
*/}}
{{- define "redleader.internal.knownFields" -}}
  {{- if not (kindIs "map" .map) -}}
    {{- fail (printf "%s must be a map, with lines of the form KEY: VALUE" .name) -}}
  {{- end -}}

  {{- $known := dict -}}
  {{- range $field, $value := .map -}}
    {{- if kindIs "invalid" $value -}}
      {{- /* Null removes a field that another values file has set. */ -}}
    {{- else if has $field $.fields -}}
      {{- $_ := set $known $field $value -}}
    {{- else -}}
      {{- $message := "%s.%s is not a field that redleader supports: remove it, or use one of %s" -}}
      {{- fail (printf $message $.name $field (join ", " $.fields)) -}}
    {{- end -}}
  {{- end -}}
  {{- toJson $known -}}
{{- end -}}

{{/* Validates an `exec` handler in place. (dict "name" NAME "handler" HANDLER) */}}
{{- define "redleader.internal.checkProbeCommand" -}}
  {{- $rule := dict "verbatim" true "must" "be text and not a list or a map" -}}
  {{- $prefix := print .name "." -}}
  {{- include "redleader.internal.followPath"
    (dict "rule" $rule "in" .handler "path" (list "command[]") "name" $prefix) -}}
  {{- if not (.handler.command | default list | first) -}}
    {{- fail (printf "%s.command must be a list that begins with an executable" .name) -}}
  {{- end -}}
{{- end -}}

{{/*
Validates any other handler in place, and replaces the name of its port with the number.
(dict "name" NAME "handler" HANDLER "ports" PORTS)
*/}}
{{- define "redleader.internal.checkProbeRequest" -}}
  {{- $handler := .handler -}}
  {{- $portText := get .ports (toString $handler.port) | default $handler.port | toJson | trimAll `"` -}}
  {{- $port := atoi $portText -}}
  {{- if not (and (regexMatch `^\d{1,5}$` $portText) (ge $port 1) (le $port 65535)) -}}
    {{- $message := printf "%s.port must be a port number from 1 to 65535" .name -}}
    {{- with $names := keys .ports | sortAlpha -}}
      {{- $message = printf "%s, or the name of a port in app.port or app.ports (%s)" $message (join ", " $names) -}}
    {{- end -}}
    {{- fail $message -}}
  {{- end -}}
  {{- $_ := set $handler "port" $port -}}

  {{- $host := `[\w.-]+|[[:xdigit:].]*(:[[:xdigit:].]*){2,7}` -}}
  {{- $rules := dict
    "scheme" (dict "oneOf" (list "HTTP" "HTTPS"))
    "host" (dict "pattern" $host "literal" true "must" "be an IP address or a host name, without a port")
    "path" (dict "verbatim" true "never" `\p{Cc}` "must" "be a path such as /healthz")
    "service" (dict "verbatim" true "must" "be text and not a list or a map")
    "httpHeaders[]" (dict "map" true "needs" (list "name"))
    "httpHeaders[].name"
      (dict "pattern" `[\w-]+` "literal" true "must" "be the name of a header: letters, digits and -")
    "httpHeaders[].value" (dict "verbatim" true "never" `[^\P{Cc}\t]` "must" "be one line of text") -}}
  {{- $prefix := print .name "." -}}
  {{- range $path, $rule := $rules -}}
    {{- include "redleader.internal.followPath"
      (dict "rule" $rule "in" $handler "path" (splitList "." $path) "name" $prefix) -}}
  {{- end -}}

  {{- range $header := $handler.httpHeaders -}}
    {{- $name := print $prefix "httpHeaders[]" -}}
    {{- $_ := include "redleader.internal.knownFields"
      (dict "name" $name "map" $header "fields" (list "name" "value")) -}}
  {{- end -}}
{{- end -}}
