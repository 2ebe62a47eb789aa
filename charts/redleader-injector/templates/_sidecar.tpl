{{/* Returns the library's sidecar for one mode, as JSON: (dict "context" CONTEXT "mode" MODE) */}}
{{- define "redleader-injector.parts" -}}
  {{- include "redleader.internal.addContext" . -}}
  {{- /* The policy raises each pod's termination grace period as needed. */}}
  {{- $_ := set .Values "terminationGracePeriodSeconds" (include "redleader.internal.terminationNeeded" . | int64) -}}
  {{- include "redleader.checks" . -}}

  {{- $parts := include "redleader.internal.sidecarParts" . | fromJson -}}
  {{- $_ := set $parts "grace" .Values.terminationGracePeriodSeconds -}}
  {{- toJson $parts -}}
{{- end -}}

{{/* Returns `redleader-injector.parts` for each mode, as JSON. A pod's annotation can choose any of them. */}}
{{- define "redleader-injector.modes" -}}
  {{- $modes := dict -}}
  {{- range $mode := list "all" "label" "readiness" -}}
    {{- $_ := set $modes $mode (include "redleader-injector.parts" (dict "context" $ "mode" $mode) | fromJson) -}}
  {{- end -}}
  {{- toJson $modes -}}
{{- end -}}

{{/* Returns the settings as JSON: image, mode, the environment variables common to all modes, and `settings`. */}}
{{- define "redleader-injector.data" -}}
  {{- $modes := include "redleader-injector.modes" . | fromJson -}}

  {{- $data := dict "image" $modes.all.container.image "mode" .Values.mode -}}
  {{- range $name, $value := $modes.all.settings -}}
    {{- if and (eq $value (get $modes.label.settings $name)) (eq $value (get $modes.readiness.settings $name)) -}}
      {{- $_ := set $data $name $value -}}
    {{- end -}}
  {{- end -}}
  {{- range $name, $value := .Values.settings -}}
    {{- $_ := set $data $name $value -}}
  {{- end -}}
  {{- toJson $data -}}
{{- end -}}

{{/* Returns the container as a CEL expression, with policy variables for the fields that depend on the pod. */}}
{{- define "redleader-injector.container" -}}
  {{- $container := deepCopy .container -}}
  {{- $env := printf "%s + variables.env" (include "redleader-injector.cel" $container.env) -}}
  {{- $_ := set $container "env" (dict "cel" $env) -}}
  {{- $_ := set (first $container.ports) "containerPort" (dict "cel" "int(variables.port)") -}}
  {{- range list "resources" "securityContext" -}}
    {{- $_ := set $container . (dict "cel" (print "variables." .)) -}}
  {{- end -}}
  {{- include "redleader-injector.cel" $container -}}
{{- end -}}
