{{/* The Ingress and the HTTPRoute. */}}

{{/*
Returns the `name` and `port` of the Service that a route points to, as JSON. "key" is `ingress` or `httpRoute`.
(dict "context" CONTEXT "key" KEY)
*/}}
{{- define "redleader.internal.routeBackend" -}}
  {{- $port := include "redleader.internal.ports" .context | fromJsonArray | first -}}
  {{- if not $port -}}
    {{- fail (printf "%s.enabled needs a port to send requests to: set app.port" .key) -}}
  {{- end -}}

  {{- $name := "" -}}
  {{- if include "redleader.servesOnAll" .context -}}
    {{- if eq (toString (get .context.Values .key).backend) "leader" -}}
      {{- $message := print
        "%s.backend leader cannot be used in mode all, where no Service selects the leader: "
        "leave it out, or use mode label" -}}
      {{- fail (printf $message .key) -}}
    {{- end -}}
    {{- $name = include "redleader.hostName" .context -}}
  {{- else -}}
    {{- $name = include "redleader.internal.serviceToLeader" . -}}
  {{- end -}}
  {{- dict "name" $name "port" ($port.servicePort | default $port.port | int64) | toJson -}}
{{- end -}}

{{/*
Returns the name of the Service through which a route reaches only the leader's app. It takes the argument of
`redleader.internal.routeBackend`.
*/}}
{{- define "redleader.internal.serviceToLeader" -}}
  {{- $context := .context -}}
  {{- $given := (get $context.Values .key).backend -}}
  {{- $backend := $given | default (ternary "replicas" "leader" $context.Values.proxy.enabled) -}}
  {{- $port := include "redleader.internal.ports" $context | fromJsonArray | first -}}

  {{- $isProxied := and $context.Values.proxy.enabled (ne (toString $port.proxy) "none") -}}
  {{- if and (eq $backend "replicas") (not $isProxied) -}}
    {{- $message := print
      "%s.backend replicas needs proxy.enabled, and the proxy on the first port, "
      "because only the proxy keeps requests from a standby's app: set %s.backend=leader" -}}
    {{- fail (printf $message .key .key) -}}
  {{- end -}}

  {{- if and (eq $backend "replicas") (not (include "redleader.internal.routeAwaitsProxy" .)) -}}
    {{- include "redleader.internal.replicasServiceName" $context -}}
  {{- else -}}
    {{- include "redleader.hostName" $context -}}
  {{- end -}}
{{- end -}}

{{/*
True if an existing route stays with the leader's Service until the next upgrade, because the Service over all replicas
lacks the running pods that have no proxy. It takes the argument of `redleader.internal.routeBackend`.
*/}}
{{- define "redleader.internal.routeAwaitsProxy" -}}
  {{- $context := .context -}}
  {{- $route := get $context.Values .key -}}
  {{- $hasPods := (include "redleader.internal.running" $context | fromJson).replicas -}}

  {{- $lacksProxy := false -}}
  {{- if and $route.enabled (not $route.backend) $context.Values.proxy.enabled $hasPods -}}
    {{- range include "redleader.internal.runningFeatures" $context | fromJsonArray -}}
      {{- $lacksProxy = or $lacksProxy (not .hasProxy) -}}
    {{- end -}}
  {{- end -}}

  {{- if $lacksProxy -}}
    {{- include "redleader.internal.routeExists" . -}}
  {{- end -}}
{{- end -}}

{{/* True if the cluster has the route. It takes the argument of `redleader.internal.routeBackend`. */}}
{{- define "redleader.internal.routeExists" -}}
  {{- $apiVersion := ternary "networking.k8s.io/v1" "gateway.networking.k8s.io/v1" (eq .key "ingress") -}}
  {{- $kind := ternary "Ingress" "HTTPRoute" (eq .key "ingress") -}}
  {{- if lookup $apiVersion $kind .context.Release.Namespace (include "redleader.fullname" .context) -}}
    true
  {{- end -}}
{{- end -}}

{{/* Returns the Ingress, if it is enabled. */}}
{{- define "redleader.ingress" -}}
  {{- include "redleader.values" . -}}
  {{- $ingress := .Values.ingress -}}
  {{- if $ingress.enabled }}
    {{- $backend := include "redleader.internal.routeBackend" (dict "context" . "key" "ingress") | fromJson -}}
    {{- if not $ingress.hosts }}
      {{- fail "ingress.enabled needs ingress.hosts, such as [{host: app.example.com}]" }}
    {{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "redleader.metadata"
    (dict "context" . "name" (include "redleader.fullname" .) "annotations" $ingress.annotations) | nindent 2 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- with $ingress.tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range $ingress.hosts }}
    - {{- with .host }}
      host: {{ quote . }}
      {{- end }}
      http:
        paths:
          {{- range .paths | default (list dict) }}
          - path: {{ .path | default "/" | quote }}
            pathType: {{ .pathType | default "Prefix" }}
            backend:
              service: {name: {{ $backend.name | quote }}, port: {number: {{ int64 $backend.port }}}}
          {{- end }}
    {{- end }}
  {{- end }}
{{- end -}}

{{/* Returns the HTTPRoute, if it is enabled. */}}
{{- define "redleader.httpRoute" -}}
  {{- include "redleader.values" . -}}
  {{- $route := .Values.httpRoute -}}
  {{- if $route.enabled }}
    {{- $backend := include "redleader.internal.routeBackend" (dict "context" . "key" "httpRoute") | fromJson -}}
    {{- if not $route.parentRefs }}
      {{- fail "httpRoute.enabled needs httpRoute.parentRefs, such as [{name: my-gateway}]" }}
    {{- end }}

    {{- $spec := dict "parentRefs" $route.parentRefs "rules" ($route.rules | default (list dict)) | deepCopy }}
    {{- with $route.hostnames }}
      {{- $_ := set $spec "hostnames" . }}
    {{- end }}
    {{- range $rule := $spec.rules }}
      {{- if .backendRefs }}
        {{- fail "httpRoute.rules cannot have backendRefs, which the chart sets: use httpRoute.backend" }}
      {{- end }}

      {{- /* The API server rejects a rule with both a redirect and a backend. */}}
      {{- if not (contains `"RequestRedirect"` (toJson .filters)) }}
        {{- $_ := set $rule "backendRefs" (list $backend) }}
      {{- end }}

      {{- $_ := set $rule "matches" (.matches | default (list dict)) }}
      {{- range .matches }}
        {{- $_ := set . "path" (.path | default dict) }}
      {{- end }}
    {{- end }}
    {{- $defaults := include "redleader.internal.httpRouteDefaults" . | fromYaml }}
    {{- include "redleader.internal.addFieldDefaults" (list $spec $defaults) }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "redleader.metadata"
    (dict "context" . "name" (include "redleader.fullname" .) "annotations" $route.annotations) | nindent 2 }}
spec:
  {{- toYaml $spec | nindent 2 }}
  {{- end }}
{{- end -}}

{{/*
The defaults of the HTTPRoute CRD. Argo CD compares the lists of a custom resource as a whole, so it would report every
default that only the API server adds as drift.
*/}}
{{- define "redleader.internal.httpRouteDefaults" -}}
parentRefs: {group: gateway.networking.k8s.io, kind: Gateway}
rules:
  backendRefs: {group: "", kind: Service, weight: 1}
  matches:
    path: {type: PathPrefix, value: /}
    headers: {type: Exact}
    queryParams: {type: Exact}
  filters:
    cors: {maxAge: 5}
    externalAuth: {backendRef: {group: "", kind: Service}}
    requestMirror: {backendRef: {group: "", kind: Service}, fraction: {denominator: 100}}
    requestRedirect: {statusCode: 302}
  sessionPersistence: {type: Cookie, cookieConfig: {lifetimeType: Session}}
{{- end -}}

{{/*
Sets missing fields in place, in a map or in each item of a list, and renders nothing. Unlike `merge`, it keeps empty
values such as `group: ""`, and creates no section. (list VALUE DEFAULTS)
*/}}
{{- define "redleader.internal.addFieldDefaults" -}}
  {{- $value := index . 0 -}}
  {{- $defaults := index . 1 -}}

  {{- if kindIs "slice" $value -}}
    {{- range $value -}}
      {{- include "redleader.internal.addFieldDefaults" (list . $defaults) -}}
    {{- end -}}
  {{- else if kindIs "map" $value -}}
    {{- range $key, $default := $defaults -}}
      {{- if kindIs "map" $default -}}
        {{- include "redleader.internal.addFieldDefaults" (list (get $value $key) $default) -}}
      {{- else if kindIs "invalid" (index $value $key) -}}
        {{- $_ := set $value $key $default -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
