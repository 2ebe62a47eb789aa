{{/* Rejects invalid values, with a message that names the remedy. */}}
{{- define "redleader-injector.checks" -}}
  {{- include "redleader.values" . -}}

  {{- /* Without a cluster, Helm lists no kinds and reports the Kubernetes version that it was built with. */}}
  {{- $version := .Capabilities.KubeVersion.Version -}}
  {{- if and (.Capabilities.APIVersions.Has "apps/v1/Deployment") (semverCompare "<1.36.0-0" $version) -}}
    {{- fail (print "this chart needs Kubernetes 1.36, and this is " $version ": "
      "use the Kustomize component instead, see deploy/README.md") -}}
  {{- end -}}

  {{- if not (or .Values.redis.addresses .Values.lease.enabled) -}}
    {{- fail (print "redis.addresses is missing: list the nodes, "
      "such as redis.addresses={redis-a:6379,redis-b:6379,redis-c:6379}, or set lease.enabled=true") -}}
  {{- end -}}
  {{- if not .Values.mode -}}
    {{- fail (print "mode is missing: set mode=all if every replica may get requests; "
      "label and readiness send only new connections to the leader, "
      "see docs/guides/without-the-proxy.md#open-connections") -}}
  {{- end -}}
  {{- if .Values.proxy.enabled -}}
    {{- fail (print "proxy.enabled is not supported by the injector, which does not change an app's ports and hooks: "
      "use the redleader chart or the library chart") -}}
  {{- end -}}

  {{- /* The environment variables that the chart sets, each with the value that controls it. */ -}}
  {{- $managed := dict
    "REDIS" "redis.addresses"
    "LEASE" "lease.enabled"
    "TTL" "ttl"
    "CLOCK_MARGIN" "clockMargin"
    "GRACE" "grace"
    "QUARANTINE" "quarantine"
    "REDIS_USERNAME" "redis.username"
    "REDIS_PASSWORD_FILE" "redis.existingSecret" -}}
  {{- range $name, $_ := .Values.settings -}}
    {{- if not (regexMatch "^REDLEADER_[A-Z_]+$" $name) -}}
      {{- fail (print "settings." $name " must be an environment variable of redleader, "
        "in capitals and with REDLEADER_ in front") -}}
    {{- end -}}
    {{- $value := get $managed (trimPrefix "REDLEADER_" $name) -}}
    {{- if $value -}}
      {{- fail (printf "settings.%s is managed by the chart: use the value %s" $name $value) -}}
    {{- end -}}
    {{- if eq $name "REDLEADER_LOCK" -}}
      {{- fail (print "settings.REDLEADER_LOCK would be one lock for all apps: "
        "leave it out, since each pod's label names its lock") -}}
    {{- end -}}
  {{- end -}}

  {{- include "redleader-injector.checkAccounts" . -}}
  {{- include "redleader-injector.checkRunning" . -}}
{{- end -}}

{{/*
Compares the new settings with those of running pods. These are read from the policy, or from its ConfigMap copy if the
policy is missing or has no settings.
*/}}
{{- define "redleader-injector.checkRunning" -}}
  {{- $api := "admissionregistration.k8s.io/v1" -}}
  {{- $keptPolicy := lookup $api "ValidatingAdmissionPolicy" "" "redleader-injected" -}}
  {{- $namespace := dig "metadata" "annotations" "meta.helm.sh/release-namespace" .Release.Namespace $keptPolicy -}}
  {{- $oldSettings := (lookup "v1" "ConfigMap" $namespace "redleader-injector").data -}}
  {{- $policy := lookup $api "MutatingAdmissionPolicy" "" "redleader-injector" -}}
  {{- range ($policy.spec).variables -}}
    {{- if eq .name "settings" -}}
      {{- $oldSettings = fromJson .expression -}}
    {{- end -}}
  {{- end -}}

  {{- if and $oldSettings (not .Values.allReplicasStopped) -}}
    {{- $contenders := list -}}
    {{- range list $oldSettings (include "redleader-injector.data" . | fromJson) -}}
      {{- $env := list -}}
      {{- range $name, $value := . -}}
        {{- $env = append $env (dict "name" $name "value" $value) -}}
      {{- end -}}
      {{- $contenders = append $contenders (include "redleader.internal.contender" $env | fromJson) -}}
    {{- end -}}

    {{- with include "redleader.internal.faultBetween" (dict "old" (first $contenders) "new" (last $contenders)) -}}
      {{- fail (print (splitList "\n" . | join ": ") "; "
        "a rollout is over when every workload with the label redleader.dev/inject was restarted") -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
