{{/* Image references, and checks of the redleader image's version. */}}

{{/* The redleader version of these templates. In your own chart, appVersion is your app's version. */}}
{{- define "redleader.version" -}}0.8.0{{- end -}}

{{/*
Applies the registry and digest from the values to an image: (dict "context" CONTEXT "image" IMAGE "digest" DIGEST)
*/}}
{{- define "redleader.imageOf" -}}
{{- $image := .image -}}
{{- with .digest }}{{ $image = printf "%s@%s" (regexReplaceAll "(:[^:/@]+)?(@.*)?$" $image "") . }}{{ end -}}
{{- $first := splitList "/" $image | first -}}
{{- $isNamed := and (contains "/" $image) (or (regexMatch "[.:]" $first) (eq $first "localhost")) -}}
{{- $registry := (.context.Values.global).imageRegistry | default "" | trimSuffix "/" -}}
{{- if and $registry (not $isNamed) }}{{ $image = printf "%s/%s" $registry $image }}{{ end -}}
{{- $image -}}
{{- end -}}

{{- define "redleader.image" -}}{{- include "redleader.values" . -}}
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default (include "redleader.version" .)) -}}
{{- include "redleader.imageOf" (dict "context" . "image" $image "digest" .Values.image.digest) -}}
{{- end -}}

{{/* True if the tag is 0.1 or 0.2, which lack features that these templates use. Users may pin an older tag. */}}
{{- define "redleader.isOlder" -}}
{{- if and (not .Values.image.digest) (regexMatch "^v?0\\.[12]\\." (toString .Values.image.tag)) }}true{{ end -}}
{{- end -}}

{{/* True if the image may lack Lease support and app detection. Only some images with the tag 0.3.0 have them. */}}
{{- define "redleader.isBefore04" -}}
{{- if and (not .Values.image.digest) (regexMatch `^v?0\.[123]([.-][^@]*)?$` (toString .Values.image.tag)) }}true{{ end -}}
{{- end -}}

{{/* True if the image lacks the proxy's drain timeout, startup check and routing delay. */}}
{{- define "redleader.isBefore05" -}}
{{- if and (not .Values.image.digest) (regexMatch `^v?0\.[1-4]([.-][^@]*)?$` (toString .Values.image.tag)) }}true{{ end -}}
{{- end -}}

{{/* True if the image lacks the liveness check, Kubernetes probes and the stop target `auto`. */}}
{{- define "redleader.isBefore06" -}}
{{- if and (not .Values.image.digest) (regexMatch `^v?0\.[1-5]([.-][^@]*)?$` (toString .Values.image.tag)) }}true{{ end -}}
{{- end -}}

{{/*
True if the image lacks the readiness check and `--exit-on-failure`. A digest makes no difference here, because it
usually pins the same version, whose checks must stay as they were.
*/}}
{{- define "redleader.isBefore07" -}}
{{- if regexMatch `^v?0\.[1-6]([.@-].*)?$` (toString .Values.image.tag) }}true{{ end -}}
{{- end -}}

{{/* True if the image lacks `--revision` and the probes of app detection. */}}
{{- define "redleader.isBefore08" -}}
{{- if regexMatch `^v?0\.[2-7]([.@-].*)?$` (toString .Values.image.tag) }}true{{ end -}}
{{- end -}}
