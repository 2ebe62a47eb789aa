{{/*
Applies defaults to a context's values and validates them, in place and only once. It renders nothing. The defaults and
rules come from _rules.tpl and the chart's values.rules.yaml. Error messages never include a value, because it could be
a password.
*/}}
{{- define "redleader.values" -}}
{{- if not .RedleaderChecked -}}
{{- $values := deepCopy (.Values | default dict) -}}
{{- $table := include "redleader.valueRules" . | fromYaml -}}
{{- $own := dict -}}{{- with .Files }}{{ $own = .Get "values.rules.yaml" | fromYaml }}{{ end -}}
{{- range $own.unused }}{{ $_ := unset $values . }}{{ end -}}
{{- $defaults := mergeOverwrite $table.defaults ($own.defaults | default dict) -}}
{{- $givenLease := ternary $values.lease dict (kindIs "map" $values.lease) | deepCopy -}}
{{- include "redleader.addDefaults" (dict "values" $values "defaults" $defaults "name" "") -}}
{{- include "redleader.addRequests" $values -}}
{{- range $rule := concat $table.rules ($own.rules | default list) -}}
{{- $_ := merge $rule (get $table.forms ($rule.form | default "text")) -}}
{{- range $rule.values -}}
{{- include "redleader.followPath" (dict "rule" $rule "in" $values "defaults" $defaults "path" (splitList "." .) "name" "") -}}
{{- end -}}
{{- end -}}
{{- include "redleader.checkVariables" (dict "values" $values "rules" $table.rules) -}}
{{- include "redleader.checkLeaseKeys" (dict "lease" $values.lease "given" $givenLease) -}}
{{- include "redleader.markOldRequests" $values -}}
{{- include "redleader.deriveValues" $values -}}
{{- $_ := set . "Values" $values -}}{{- $_ := set . "RedleaderChecked" true -}}
{{- end -}}
{{- end -}}

{{/*
Restores the defaults that Helm drops for null values. The exceptions are maps that are passed to Kubernetes unchanged,
and four switches for which null means false.
*/}}
{{- define "redleader.addDefaults" -}}
{{- range $key, $default := omit .defaults "resources" "securityContext" "podSecurityContext" "labels" "podLabels" "podAnnotations" -}}
{{- $value := index $.values $key -}}
{{- if kindIs "invalid" $value -}}
{{- $isOff := has (print $.name $key) (list "wait.enabled" "rbac.create" "rules.enabled" "dashboards.enabled") -}}
{{- $_ := set $.values $key (ternary false (deepCopy $default) $isOff) -}}
{{- else if kindIs "map" $default -}}
{{- if not (kindIs "map" $value) }}{{ fail (printf "%s%s must be a section, with its keys on the lines below it" $.name $key) }}{{ end -}}
{{- include "redleader.addDefaults" (dict "values" $value "defaults" $default "name" (printf "%s%s." $.name $key)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Adds the default resource requests, and lists them in `defaultRequests`. They are not in values.yaml, because a template
could not distinguish them from requests that the user set to the same amount.
*/}}
{{- define "redleader.addRequests" -}}
{{- $added := list -}}
{{- if and (kindIs "map" .resources) (kindIs "map" (.resources).requests) -}}
{{- range $key, $default := dict "cpu" "10m" "memory" "16Mi" -}}
{{- if not (get $.resources.requests $key | toString | trim) -}}
{{- $_ := set $.resources.requests $key $default -}}{{- $added = append $added $key -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set . "defaultRequests" $added -}}
{{- end -}}

{{/*
Adds to `defaultRequests` those requests that come from the values.yaml of a chart before 0.4.0. As the user's own, they
would make a Guaranteed pod Burstable.

`helm upgrade --reuse-values` also keeps the old defaults under `redleader-lib`, which identifies it. The library has no
such key in your own chart, and neither has a copy of an old values.yaml. There, only the whole unchanged default counts.
*/}}
{{- define "redleader.markOldRequests" -}}
{{- $old := dict "requests" (dict "cpu" "10m" "memory" "16Mi") "limits" (dict "memory" "32Mi") -}}
{{- $isReused := deepEqual (get . "redleader-lib" | default dict).resources $old -}}
{{- $isCopied := and (deepEqual .resources $old) (include "redleader.isGuaranteed" (.app.resources | default dict)) -}}
{{- range $key, $request := (.resources | default dict).requests | default dict -}}
{{- if and (or $isReused $isCopied) (eq (toString $request) (get $old.requests $key)) -}}
{{- $_ := set $ "defaultRequests" (append $.defaultRequests $key | uniq) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Applies "rule" to every value at "path" in the map "in". `*` matches each key of a map, and `KEY[]` each item of a list.
*/}}
{{- define "redleader.followPath" -}}
{{- $step := first .path -}}
{{- range $key := ternary (keys .in | sortAlpha) (list (trimSuffix "[]" $step)) (eq $step "*") -}}
{{- $value := index $.in $key -}}{{- $name := print $.name $key -}}{{- $default := get ($.defaults | default dict) $key -}}
{{- if and (eq $step "*") $.rule.keys (hasSuffix "." $.name) (not (regexMatch `^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[a-z0-9]([\w.-]{0,61}[a-z0-9])?$` (regexReplaceAll (include "redleader.placeholder" .) $key "x" | lower))) -}}
{{- fail (printf "%s must have a key of up to 63 letters, digits and - _ . after an optional prefix such as example.com/" $name) -}}
{{- else if kindIs "invalid" $value -}}
{{- $_ := unset $.in $key -}}
{{- else if hasSuffix "[]" $step -}}
{{- if and $value (not (kindIs "slice" $value)) }}{{ fail (printf "%s must be a list: begin each item with a dash, or write {a,b} after --set" $name) }}{{ end -}}
{{- $items := list -}}
{{- range $at, $item := $value | default list -}}
{{- $box := dict (printf "[%d]" $at) $item -}}
{{- include "redleader.followPath" (dict "rule" $.rule "in" $box "path" (prepend (rest $.path) "*") "name" $name) -}}
{{- range $box }}{{ if or . $.rule.verbatim (kindIs "map" .) }}{{ $items = append $items . }}{{ end }}{{ end -}}
{{- end -}}
{{- $_ := set $.in $key $items -}}
{{- else if or (rest $.path) $.rule.map -}}
{{- if and $value (not (kindIs "map" $value)) }}{{ fail (printf "%s must be a map, with lines of the form KEY: VALUE" $name) }}{{ end -}}
{{- range $.rule.needs }}{{ if and (not (rest $.path)) (not (get ($value | default dict) .)) }}{{ fail (printf "%s must have a %s" $name .) }}{{ end }}{{ end -}}
{{- if and $value (rest $.path) }}{{ include "redleader.followPath" (dict "rule" $.rule "in" $value "defaults" $default "path" (rest $.path) "name" (print $name ".")) }}{{ end -}}
{{- else if or $.rule.verbatim (trim (toString $value)) -}}
{{- include "redleader.applyRule" (dict "rule" $.rule "in" $.in "key" $key "name" $name) -}}
{{- else if and (eq (toString $.rule.form) "switch") (kindIs "string" $default) -}}
{{- $_ := unset $.in $key -}}
{{- else -}}
{{- $_ := set $.in $key $default -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Normalizes "key" in the map "in" to the form that the binary and Kubernetes accept, or fails with an error about "name".
*/}}
{{- define "redleader.applyRule" -}}
{{- $rule := .rule -}}{{- $given := index .in .key -}}
{{- $text := ternary (toString $given) (toJson $given) (kindIs "string" $given) -}}
{{- if not $rule.verbatim }}{{ $text = trim $text }}{{ end -}}
{{- range or $rule.oneOf $rule.words }}{{ if eq (lower .) (lower $text) }}{{ $text = . }}{{ end }}{{ end -}}
{{- $value := $text -}}{{- $must := $rule.must -}}
{{- /* $HOME/ is meant for a shell, and no shell starts the binary. */ -}}
{{- $placeholder := include "redleader.placeholder" . -}}
{{- $isDeferred := and (regexMatch $placeholder (replace "$HOME/" "" $text)) (kindIs "string" $given) (or (and .variable (not $rule.references)) (not (or $rule.literal $rule.oneOf))) -}}
{{- $isValid := and (not (has (kindOf $given) (list "map" "slice"))) (or $isDeferred (regexMatch (printf "^(?s:%s)$" ($rule.pattern | default ".*")) $text)) -}}
{{- $checked := ternary (regexReplaceAll $placeholder $text "x") $text (and $isDeferred (not $rule.references)) -}}
{{- if or (and $rule.never (regexMatch (toString $rule.never) $checked)) (and $rule.bytes (gt (len $checked) (int $rule.bytes))) }}{{ $isValid = false }}{{ end -}}
{{- if $isDeferred -}}
{{- else if $rule.oneOf -}}
{{- $isValid = has $value $rule.oneOf -}}{{- $must = printf "be one of %s" (join ", " $rule.oneOf) -}}
{{- else if eq (toString $rule.form) "switch" -}}
{{- $value = has (lower $text) (list "true" "on" "yes") -}}
{{- else if eq (toString $rule.form) "condition" -}}
{{- $isValid = or $isValid (kindIs "bool" $given) -}}
{{- else if eq (toString $rule.form) "number" -}}
{{- $value = atoi $text -}}{{- $must = printf $must (int $rule.from) (int $rule.to) -}}
{{- $isValid = and $isValid (ge $value (int $rule.from)) (le $value (int $rule.to)) -}}
{{- else if eq (toString $rule.form) "duration" -}}
{{- $millis := include "redleader.milliseconds" $text | int64 -}}{{- $must = printf $must $rule.from $rule.to -}}
{{- $isValid = and $isValid (ge $millis (include "redleader.milliseconds" $rule.from | int64)) (le $millis (include "redleader.milliseconds" $rule.to | int64)) -}}
{{- if not (regexMatch "^([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$" $text) }}{{ $value = include "redleader.duration" $millis }}{{ end -}}
{{- with include "redleader.twoReadings" $text -}}
{{- /* The binary accepts a decimal point in such an environment variable, and logs a warning. */ -}}
{{- $isValid = and $isValid $.variable (not (contains "M" $text)) -}}
{{- $value = $text -}}{{- $must = printf "be a duration with one reading: write %s" . -}}
{{- end -}}
{{- else if and $isValid $rule.compact -}}
{{- $value = nospace $text -}}
{{- else if and $isValid (not (or (kindIs "string" $given) (regexMatch "^-?[0-9]{1,15}$" $text) (and $rule.verbatim (kindIs "bool" $given)))) -}}
{{- $isValid = false -}}{{- $must = "be in quotes: without them, YAML reads 1.10 as 1.1 and no as false" -}}
{{- end -}}
{{- if and (not $isValid) (regexMatch `\p{Cf}` $text) }}{{ $must = print $must "; it has an invisible character: type it again" }}{{ end -}}
{{- if not $isValid }}{{ fail (printf "%s must %s" .name $must) }}{{ end -}}
{{- $_ := set .in .key $value -}}
{{- end -}}

{{/*
Validates redleader's environment variables with the rules of the matching values. A reference to another environment
variable can only be resolved in the pod.
*/}}
{{- define "redleader.checkVariables" -}}
{{- $places := list -}}
{{- range $list, $variables := dict "extraEnv" .values.extraEnv "app.env" (ternary .values.app.env list .values.wrap.enabled) -}}
{{- range $variables }}{{ if not .valueFrom }}{{ $places = append $places (dict "variable" .name "in" . "key" "value" "name" (printf "%s in %s" .name $list)) }}{{ end }}{{ end -}}
{{- end -}}
{{- range $name, $_ := .values.settings }}{{ $places = append $places (dict "variable" $name "in" $.values.settings "key" $name "name" (print "settings." $name)) }}{{ end -}}
{{- range $place := $places -}}
{{- range $rule := $.rules -}}
{{- $text := get $place.in $place.key -}}
{{- if and (hasPrefix "REDLEADER_" $place.variable) (has (trimPrefix "REDLEADER_" $place.variable) ($rule.variables | default list)) (or $rule.references (not (contains "$(" $text))) -}}
{{- $_ := set $place.in $place.key $text -}}
{{- include "redleader.applyRule" (set $place "rule" $rule) -}}
{{- $_ := set $place.in $place.key (get $place.in $place.key | toString) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Sets the values that are derived from other values. */}}
{{- define "redleader.deriveValues" -}}
{{- $_ := set . "ttl" (.ttl | default (ternary "15s" "8s" .lease.enabled)) -}}
{{- if and (kindIs "invalid" .terminationGracePeriodSeconds) (not .proxy.enabled) }}{{ $_ := set . "terminationGracePeriodSeconds" (ternary 40 30 .lease.enabled) }}{{ end -}}
{{- if .autoscaled }}{{ $_ := unset . "replicas" }}{{ end -}}
{{- range $context := ternary (list .securityContext .nodes.podSecurityContext) list .openshift | compact -}}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}{{ if has (get $context . | int) (list 999 65532) }}{{ $_ := unset $context . }}{{ end }}{{ end -}}
{{- end -}}
{{- $secrets := list -}}
{{- range $key, $given := dict "global.imagePullSecrets" .global.imagePullSecrets "imagePullSecrets" .imagePullSecrets -}}
{{- range ternary $given (list $given) (kindIs "slice" $given) | compact -}}
{{- $entry := ternary . (dict "name" .) (kindIs "map" .) -}}{{- $name := $entry.name -}}
{{- /* A parent chart shares `global` with charts that expect other shapes. */ -}}
{{- if kindIs "string" $name -}}
{{- with trim $name }}{{ $secrets = append $secrets (dict "name" .) }}{{ end -}}
{{- else if and (eq $key "imagePullSecrets") (or $name (omit $entry "name")) -}}
{{- fail "imagePullSecrets must list names of Secrets, each as text or as name: TEXT" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set . "imagePullSecrets" (uniq $secrets) -}}
{{- end -}}
