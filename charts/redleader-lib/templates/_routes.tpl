{{/*
The Service over all replicas, and the Ingress and HTTPRoute that point to it. Ingress controllers drop a terminating
endpoint at once, so the leader's Service is empty for them whenever the leader's pod is deleted.
*/}}

{{/* Returns the labels that the pod template needs in addition to its selector. */}}
{{- define "redleader.podLabels" -}}
  {{- include "redleader.values" . -}}
  {{- if .Values.proxy.enabled -}}
    redleader.dev/proxy: "true"
  {{- end -}}
{{- end -}}

{{/* Returns a Service's `ports`. It takes a list in the form of `redleader.ports`. */}}
{{- define "redleader.servicePorts" -}}
  {{- range . }}
- name: {{ .name | quote }}
  port: {{ .servicePort | default .port | int64 }}
  targetPort: {{ .name | quote }}
  protocol: {{ .protocol | default "TCP" }}
  {{- with .appProtocol }}
  appProtocol: {{ . | quote }}
  {{- end }}
  {{- end }}
{{- end -}}

{{/* Returns the name of the Service over all replicas. */}}
{{- define "redleader.replicasServiceName" -}}
  {{- include "redleader.hostName" . }}-replicas
{{- end -}}

{{/*
Returns the Service over all replicas. It outlasts the upgrade that turns the proxy off, so that an ingress controller
can leave it first.
*/}}
{{- define "redleader.replicasService" -}}
  {{- include "redleader.values" . -}}
  {{- $ports := include "redleader.portsToProxy" . | fromJsonArray -}}
  {{- if and $ports (include "redleader.openProxyPorts" . | fromJsonArray) }}
    {{- $service := .Values.replicasService }}
    {{- $spec := $service.spec | default dict }}
    {{- range $field := list "selector" "ports" "type" }}
      {{- if hasKey $spec $field }}
        {{- $message :=
          "replicasService.spec.%s is managed by the chart: use replicasService.type, service.port and app.ports" }}
        {{- fail (printf $message $field) }}
      {{- end }}
    {{- end }}
    {{- if contains `"None"` (pick $spec "clusterIP" "clusterIPs" | toJson) }}
      {{- fail (print
        "replicasService.spec.clusterIP cannot be None, because clients of a headless Service connect to the "
        "app's own port, also on standbys: leave it out") }}
    {{- end }}

    {{- $name := include "redleader.replicasServiceName" . }}
    {{- $ipFamilies := pick ((.Values.service).spec | default dict) "ipFamilies" "ipFamilyPolicy" }}
# Every replica forwards to the leader. On a pod without the proxy, the port's name would lead to a standby's app.
apiVersion: v1
kind: Service
metadata:
  {{- include "redleader.metadata"
    (dict "context" . "name" $name "labels" $service.labels "annotations" $service.annotations) | nindent 2 }}
spec:
  type: {{ $service.type }}
  {{- with include "redleader.overlay" (list $ipFamilies $spec) }}
  {{- . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "redleader.selectorLabels" . | nindent 4 }}
    redleader.dev/proxy: "true"
  ports: {{- include "redleader.servicePorts" $ports | trim | nindent 4 }}
  {{- end }}
{{- end -}}

{{/*
Returns the `name` and `port` of the Service that a route points to, as JSON.
(dict "context" CONTEXT "key" KEY_OF_THE_VALUES "apiVersion" API_VERSION "kind" KIND)
*/}}
{{- define "redleader.routeBackend" -}}
  {{- $port := include "redleader.ports" .context | fromJsonArray | first -}}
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
    {{- $name = include "redleader.serviceToLeader" . -}}
  {{- end -}}
  {{- dict "name" $name "port" ($port.servicePort | default $port.port | int64) | toJson -}}
{{- end -}}

{{/*
Returns the name of the Service through which a route reaches only the leader's app. It takes the argument of
`redleader.routeBackend`.
*/}}
{{- define "redleader.serviceToLeader" -}}
  {{- $context := .context -}}
  {{- $given := (get $context.Values .key).backend -}}
  {{- $backend := $given | default (ternary "replicas" "leader" $context.Values.proxy.enabled) -}}
  {{- $port := include "redleader.ports" $context | fromJsonArray | first -}}

  {{- $isProxied := and $context.Values.proxy.enabled (ne (toString $port.proxy) "none") -}}
  {{- if and (eq $backend "replicas") (not $isProxied) -}}
    {{- $message := print
      "%s.backend replicas needs proxy.enabled, and the proxy on the first port, "
      "because only the proxy keeps requests from a standby's app: set %s.backend=leader" -}}
    {{- fail (printf $message .key .key) -}}
  {{- end -}}

  {{- $running := include "redleader.running" $context | fromJson -}}
  {{- $turnsProxyOn := and $context.Values.proxy.enabled $running.replicas (not $running.proxyPorts) -}}
  {{- if and $turnsProxyOn (not $given) -}}
    {{- if lookup .apiVersion .kind $context.Release.Namespace (include "redleader.fullname" $context) -}}
      {{- $message := print
        "proxy.enabled would point the %s to a Service that has none of the running pods: "
        "upgrade with %s.backend=leader, wait for the rollout, and then set %s.backend=replicas" -}}
      {{- fail (printf $message .kind .key .key) -}}
    {{- end -}}
  {{- end -}}

  {{- $nameTemplate := ternary "redleader.replicasServiceName" "redleader.hostName" (eq $backend "replicas") -}}
  {{- include $nameTemplate $context -}}
{{- end -}}

{{/* Returns the Ingress, if it is enabled. */}}
{{- define "redleader.ingress" -}}
  {{- include "redleader.values" . -}}
  {{- $ingress := .Values.ingress -}}
  {{- if $ingress.enabled }}
    {{- $backend := include "redleader.routeBackend"
      (dict "context" . "key" "ingress" "apiVersion" "networking.k8s.io/v1" "kind" "Ingress") | fromJson -}}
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
    {{- $backend := include "redleader.routeBackend"
      (dict "context" . "key" "httpRoute" "apiVersion" "gateway.networking.k8s.io/v1" "kind" "HTTPRoute") | fromJson -}}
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
    {{- include "redleader.addFieldDefaults" (list $spec (include "redleader.httpRouteDefaults" . | fromYaml)) }}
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
{{- define "redleader.httpRouteDefaults" -}}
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
{{- define "redleader.addFieldDefaults" -}}
  {{- $value := index . 0 -}}
  {{- $defaults := index . 1 -}}

  {{- if kindIs "slice" $value -}}
    {{- range $value -}}
      {{- include "redleader.addFieldDefaults" (list . $defaults) -}}
    {{- end -}}
  {{- else if kindIs "map" $value -}}
    {{- range $key, $default := $defaults -}}
      {{- if kindIs "map" $default -}}
        {{- include "redleader.addFieldDefaults" (list (get $value $key) $default) -}}
      {{- else if kindIs "invalid" (index $value $key) -}}
        {{- $_ := set $value $key $default -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
