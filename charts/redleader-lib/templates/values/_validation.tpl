{{/*
Validation by the rules of _rules.tpl, which describes a rule's fields. These templates normalize values in place, and
render nothing. Error messages never include a value, because it could be a password.
*/}}

{{/*
Applies a rule to every value at a path in a map. The step `*` matches each key of a map, and `KEY[]` each item of a
list. "defaults" is optional, and "name" is the path so far, for error messages.
(dict "rule" RULE "in" MAP "defaults" DEFAULTS "path" STEPS "name" PREFIX)
*/}}
{{- define "redleader.internal.followPath" -}}
  {{- $rule := .rule -}}
  {{- $step := first .path -}}
  {{- $rest := rest .path -}}

  {{- $keys := list (trimSuffix "[]" $step) -}}
  {{- $checksKeys := false -}}
  {{- if eq $step "*" -}}
    {{- $keys = keys .in | sortAlpha -}}
    {{- /* Without the dot, the key is an index from `redleader.internal.followItems`. */ -}}
    {{- $checksKeys = and $rule.keys (hasSuffix "." .name) -}}
  {{- end -}}

  {{- range $key := $keys -}}
    {{- $value := index $.in $key -}}
    {{- $name := print $.name $key -}}
    {{- $default := get ($.defaults | default dict) $key -}}
    {{- if $checksKeys -}}
      {{- include "redleader.internal.checkMetadataKey" (dict "key" $key "name" $name) -}}
    {{- end -}}

    {{- if kindIs "invalid" $value -}}
      {{- $_ := unset $.in $key -}}
    {{- else if hasSuffix "[]" $step -}}
      {{- include "redleader.internal.followItems"
        (dict "rule" $rule "in" $.in "key" $key "path" $rest "name" $name) -}}
    {{- else if and (or $rest $rule.map) $value (not (kindIs "map" $value)) -}}
      {{- fail (printf "%s must be a map, with lines of the form KEY: VALUE" $name) -}}
    {{- else if $rest -}}
      {{- if $value -}}
        {{- include "redleader.internal.followPath"
          (dict "rule" $rule "in" $value "defaults" $default "path" $rest "name" (print $name ".")) -}}
      {{- end -}}
    {{- else if $rule.map -}}
      {{- range $field := $rule.needs -}}
        {{- if not (get ($value | default dict) $field) -}}
          {{- fail (printf "%s must have a %s" $name $field) -}}
        {{- end -}}
      {{- end -}}
    {{- else if or $rule.verbatim (trim (toString $value)) -}}
      {{- include "redleader.internal.applyRule" (dict "rule" $rule "in" $.in "key" $key "name" $name) -}}
    {{- else if and (eq (toString $rule.form) "switch") (kindIs "string" $default) -}}
      {{- /* The switch is blank and has no default, for which `get` returns "". */ -}}
      {{- $_ := unset $.in $key -}}
    {{- else -}}
      {{- /* Blank text selects the default. */ -}}
      {{- $_ := set $.in $key $default -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{/*
Follows the rest of a path into each item of a list, and drops blank items.
(dict "rule" RULE "in" MAP "key" KEY "path" STEPS "name" NAME)
*/}}
{{- define "redleader.internal.followItems" -}}
  {{- $given := index .in .key | default list -}}
  {{- if not (kindIs "slice" $given) -}}
    {{- fail (printf "%s must be a list: begin each item with a dash, or write {a,b} after --set" .name) -}}
  {{- end -}}

  {{- $items := list -}}
  {{- range $index, $item := $given -}}
    {{- /* A template cannot change a list in place, so each item gets a map. A null item leaves it empty. */ -}}
    {{- $box := dict (printf "[%d]" $index) $item -}}
    {{- include "redleader.internal.followPath"
      (dict "rule" $.rule "in" $box "path" (prepend $.path "*") "name" $.name) -}}
    {{- range $normalized := $box -}}
      {{- if or $normalized $.rule.verbatim (kindIs "map" $normalized) -}}
        {{- $items = append $items $normalized -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set .in .key $items -}}
{{- end -}}

{{/* Rejects an invalid key of a label or an annotation. (dict "key" KEY "name" NAME) */}}
{{- define "redleader.internal.checkMetadataKey" -}}
  {{- $key := regexReplaceAll (include "redleader.internal.placeholder" .) .key "x" | lower -}}
  {{- if not (regexMatch `^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[a-z0-9]([\w.-]{0,61}[a-z0-9])?$` $key) -}}
    {{- fail (print .name " must have a key of up to 63 letters, digits and - _ . "
      "after an optional prefix such as example.com/") -}}
  {{- end -}}
{{- end -}}

{{/*
Normalizes one value to the form that the binary and Kubernetes accept, or fails with an error about "name". Add
"variable" if the value is that of an environment variable. (dict "rule" RULE "in" MAP "key" KEY "name" NAME)
*/}}
{{- define "redleader.internal.applyRule" -}}
  {{- $rule := .rule -}}
  {{- $given := index .in .key -}}
  {{- $isString := kindIs "string" $given -}}

  {{- /* `toString` would write a large number with an exponent. */ -}}
  {{- $text := ternary $given (toJson $given) $isString -}}
  {{- if not $rule.verbatim -}}
    {{- $text = trim $text -}}
  {{- end -}}
  {{- range $word := or $rule.oneOf $rule.words -}}
    {{- if eq (lower $word) (lower $text) -}}
      {{- $text = $word -}}
    {{- end -}}
  {{- end -}}

  {{- /* $HOME/ is no placeholder: it is meant for a shell, and no shell starts the binary. */ -}}
  {{- $placeholder := include "redleader.internal.placeholder" . -}}
  {{- $allowsPlaceholder := or (and .variable (not $rule.references)) (not (or $rule.literal $rule.oneOf)) -}}
  {{- $isDeferred := and $isString $allowsPlaceholder (regexMatch $placeholder (replace "$HOME/" "" $text)) -}}
  {{- $knownText := $text -}}
  {{- if and $isDeferred (not $rule.references) -}}
    {{- $knownText = regexReplaceAll $placeholder $text "x" -}}
  {{- end -}}

  {{- $isScalar := not (has (kindOf $given) (list "map" "slice")) -}}
  {{- $matches := or $isDeferred (regexMatch (printf "^(?s:%s)$" ($rule.pattern | default ".*")) $text) -}}
  {{- $isForbidden := and $rule.never (regexMatch (toString $rule.never) $knownText) -}}
  {{- $isTooLong := and $rule.bytes (gt (len $knownText) (int $rule.bytes)) -}}
  {{- $isValid := and $isScalar $matches (not $isForbidden) (not $isTooLong) -}}

  {{- /* The rule's form can change the verdict, the stored value and the end of the error message. */ -}}
  {{- $form := toString $rule.form -}}
  {{- $value := $text -}}
  {{- $must := $rule.must -}}
  {{- if $isDeferred -}}
    {{- /* Another tool completes the text after rendering, so its form is unknown. */ -}}

  {{- else if $rule.oneOf -}}
    {{- $isValid = has $text $rule.oneOf -}}
    {{- $must = printf "be one of %s" (join ", " $rule.oneOf) -}}

  {{- else if eq $form "switch" -}}
    {{- $value = has (lower $text) (list "true" "on" "yes") -}}

  {{- else if eq $form "condition" -}}
    {{- $isValid = or $isValid (kindIs "bool" $given) -}}

  {{- else if eq $form "number" -}}
    {{- $value = atoi $text -}}
    {{- $isValid = and $isValid (ge $value (int $rule.from)) (le $value (int $rule.to)) -}}
    {{- $must = printf $must (int $rule.from) (int $rule.to) -}}

  {{- else if eq $form "duration" -}}
    {{- $millis := include "redleader.internal.milliseconds" $text | int64 -}}
    {{- $min := include "redleader.internal.milliseconds" $rule.from | int64 -}}
    {{- $max := include "redleader.internal.milliseconds" $rule.to | int64 -}}
    {{- $isValid = and $isValid (ge $millis $min) (le $millis $max) -}}
    {{- $must = printf $must $rule.from $rule.to -}}
    {{- $readings := include "redleader.internal.twoReadings" $text -}}
    {{- if $readings -}}
      {{- /* The binary accepts a decimal point in such an environment variable, and logs a warning. */ -}}
      {{- $isValid = and $isValid .variable (not (contains "M" $text)) -}}
      {{- $must = printf "be a duration with one reading: write %s" $readings -}}
    {{- else if not (regexMatch "^([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?$" $text) -}}
      {{- $value = include "redleader.internal.duration" $millis -}}
    {{- end -}}

  {{- else if and $isValid $rule.compact -}}
    {{- $value = nospace $text -}}

  {{- else if and $isValid (not $isString) -}}
    {{- $isInteger := regexMatch "^-?[0-9]{1,15}$" $text -}}
    {{- $isValid = or $isInteger (and $rule.verbatim (kindIs "bool" $given)) -}}
    {{- $must = "be in quotes: without them, YAML reads 1.10 as 1.1 and no as false" -}}
  {{- end -}}

  {{- if not $isValid -}}
    {{- if regexMatch `\p{Cf}` $text -}}
      {{- $must = print $must "; it has an invisible character: type it again" -}}
    {{- end -}}
    {{- fail (printf "%s must %s" .name $must) -}}
  {{- end -}}
  {{- $_ := set .in .key $value -}}
{{- end -}}

{{/* Validates redleader's environment variables, whichever value sets them. (dict "values" VALUES "rules" RULES) */}}
{{- define "redleader.internal.checkVariables" -}}
  {{- /* The wrapper shares its container, and therefore its environment, with the app. */ -}}
  {{- $appEnv := ternary .values.app.env list .values.wrap.enabled -}}
  {{- range $source, $entries := dict "app.env" $appEnv "extraEnv" .values.extraEnv -}}
    {{- range $entry := $entries -}}
      {{- if not $entry.valueFrom -}}
        {{- $name := printf "%s in %s" $entry.name $source -}}
        {{- include "redleader.internal.checkVariable"
          (dict "rules" $.rules "variable" $entry.name "in" $entry "key" "value" "name" $name) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}

  {{- range $variable, $_ := .values.settings -}}
    {{- $name := print "settings." $variable -}}
    {{- include "redleader.internal.checkVariable"
      (dict "rules" $.rules "variable" $variable "in" $.values.settings "key" $variable "name" $name) -}}
  {{- end -}}
{{- end -}}

{{/*
Applies the rules that list an environment variable.
(dict "rules" RULES "variable" VARIABLE "in" MAP "key" KEY "name" NAME)
*/}}
{{- define "redleader.internal.checkVariable" -}}
  {{- $isOurs := hasPrefix "REDLEADER_" .variable -}}
  {{- $suffix := trimPrefix "REDLEADER_" .variable -}}
  {{- range $rule := .rules -}}
    {{- if and $isOurs (has $suffix ($rule.variables | default list)) -}}
      {{- $text := get $.in $.key -}}
      {{- /* A reference to another environment variable can only be resolved in the pod. */ -}}
      {{- if or $rule.references (not (contains "$(" $text)) -}}
        {{- /* A missing value is empty text, and the result must be text even for a number or a switch. */ -}}
        {{- $_ := set $.in $.key $text -}}
        {{- include "redleader.internal.applyRule"
          (dict "rule" $rule "variable" $.variable "in" $.in "key" $.key "name" $.name) -}}
        {{- $_ := set $.in $.key (get $.in $.key | toString) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
