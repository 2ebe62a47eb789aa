{{/*
Checks the namespace's Services and policies against the proxy. Without cluster access, as in `helm template` and Argo
CD, there are none.
*/}}

{{/* Rejects the objects outside the release that would bypass or block the proxy. */}}
{{- define "redleader.internal.checkOtherObjects" -}}
  {{- $found := include "redleader: proxy.enabled needs the permission to list Services and NetworkPolicies" .
    | fromJson -}}

  {{- range $service := $found.services -}}
    {{- if not (include "redleader.internal.isInRelease" (dict "context" $ "object" $service)) -}}
      {{- include "redleader.internal.checkService" (dict "context" $ "service" $service) -}}
    {{- end -}}
  {{- end -}}

  {{- range $labels := include "redleader.internal.podLabelSets" . | fromJsonArray -}}
    {{- include "redleader.internal.checkNetworkPolicies"
      (dict "context" $ "policies" $found.policies "labels" $labels) -}}
  {{- end -}}

  {{- if and .Values.proxy.checkIstioPolicies (.Capabilities.APIVersions.Has "security.istio.io/v1beta1") -}}
    {{- include "redleader.internal.checkIstioPolicies" . -}}
  {{- end -}}
{{- end -}}

{{/* Returns JSON with `services` and `policies`. Helm prints this template's name if a lookup is forbidden. */}}
{{- define "redleader: proxy.enabled needs the permission to list Services and NetworkPolicies" -}}
  {{- $services := lookup "v1" "Service" .Release.Namespace "" | default dict -}}
  {{- $policies := lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "" | default dict -}}
  {{- dict "services" $services.items "policies" $policies.items | toJson -}}
{{- end -}}

{{/*
True if a live object belongs to the release, whose upgrade may replace it. (dict "context" CONTEXT "object" OBJECT)
*/}}
{{- define "redleader.internal.isInRelease" -}}
  {{- $annotations := .object.metadata.annotations | default dict -}}
  {{- $hasName := eq (get $annotations "meta.helm.sh/release-name") .context.Release.Name -}}
  {{- $hasNamespace := eq (get $annotations "meta.helm.sh/release-namespace") .context.Release.Namespace -}}
  {{- if and $hasName $hasNamespace -}}
    true
  {{- end -}}
{{- end -}}

{{/*
Rejects a Service that reaches a proxied port of the app by number. One that has the name of the app's own port means to
bypass the proxy. (dict "context" CONTEXT "service" SERVICE)
*/}}
{{- define "redleader.internal.checkService" -}}
  {{- $name := .service.metadata.name -}}
  {{- $spec := .service.spec -}}

  {{- $servicePorts := list -}}
  {{- if and $spec.selector (ne (toString $spec.type) "ExternalName") -}}
    {{- $selector := dict "matchLabels" $spec.selector -}}
    {{- if include "redleader.internal.selectsReplica" (dict "context" .context "selector" $selector) -}}
      {{- $servicePorts = $spec.ports -}}
    {{- end -}}
  {{- end -}}

  {{- $isHeadless := include "redleader.internal.isHeadless" $spec -}}
  {{- range $servicePort := $servicePorts -}}
    {{- $target := toString $servicePort.targetPort -}}
    {{- range $port := include "redleader.internal.proxiedPorts" $.context | fromJsonArray -}}
      {{- $number := toString $port.port -}}
      {{- $takeNumber := include "redleader.internal.takeNumberRemedy" $port -}}

      {{- if or (ne $servicePort.protocol "TCP") (eq $target $port.direct) -}}
        {{- /* The proxy is not meant to get these connections. */ -}}
      {{- else if and $isHeadless (has $number (list $target (toString $servicePort.port))) -}}
        {{- $message := print
          "Service %s is headless, so its clients bypass the proxy at port %s, and stay with a former leader: "
          "give it a cluster IP and targetPort: %s%s. If the bypass is meant, give it targetPort: %s" -}}
        {{- fail (printf $message $name $number $port.name $takeNumber $port.direct) -}}
      {{- else if eq $target $number -}}
        {{- $message := print
          "Service %s has targetPort %s, so its clients bypass the proxy, and stay with a former leader: "
          "give it targetPort: %s%s. If the bypass is meant, give it targetPort: %s" -}}
        {{- fail (printf $message $name $number $port.name $takeNumber $port.direct) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/* Returns the remedy that leaves the other object unchanged. It takes one of `redleader.internal.proxiedPorts`. */}}
{{- define "redleader.internal.takeNumberRemedy" -}}
  {{- if .isFirst -}}
    {{- printf ", or set proxy.port=%d and move the app to another port" (int64 .port) -}}
  {{- end -}}
{{- end -}}
