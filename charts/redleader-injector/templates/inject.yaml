{{- $modes := include "redleader-injector.modes" . | fromJson -}}
{{- $all := $modes.all -}}
{{- $label := $modes.label -}}
{{- $readiness := $modes.readiness -}}
{{- $resources := $label.container.resources | default dict -}}
{{- $security := $label.container.securityContext | default dict -}}
{{- include "redleader.values" . -}}
{{- $accounts := include "redleader-injector.accounts" . | fromJson -}}
{{- $namespaces := concat .Values.namespaces (keys $accounts) | default list | uniq | sortAlpha -}}

{{- $lock := "REDLEADER_LEASE" -}}
{{- $defaultLock := "object.metadata.labels['redleader.dev/inject']" -}}
{{- if not .Values.lease.enabled -}}
  {{- $lock = "REDLEADER_LOCK" -}}
  {{- $defaultLock = print "'redleader:' + request.namespace + '/' + " $defaultLock -}}
{{- end -}}

apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {{- include "redleader.metadata" (dict "context" . "name" "redleader-injector" "global" true) | nindent 2 }}
spec:
  {{- include "redleader.internal.matching" (list "CREATE" "pods" "") | nindent 2 }}
  reinvocationPolicy: IfNeeded
  matchConditions:
    # Another policy may add the label later, and only a policy that matched is reinvoked.
    - name: has-or-may-get-the-label
      expression: >-
        object.metadata.?labels[?'redleader.dev/inject'].hasValue() || request.namespace in {{ toJson $namespaces }}
    - name: has-no-sidecar
      expression: "!object.spec.?initContainers.orValue([]).exists(c, c.name == 'redleader')"
  variables:
    # Inlined instead of ConfigMap parameters: once such a policy is deleted, the API server never watches them again.
    - {name: settings, expression: {{ include "redleader-injector.data" . | quote }}}
    - {name: annotations, expression: "object.metadata.?annotations.orValue({})"}
    - name: mode
      expression: variables.annotations[?'redleader.dev/mode'].orValue(variables.settings.mode)
    - name: lock
      expression: >-
        variables.annotations[?'redleader.dev/{{ $lock }}'].orValue(
        {{ $defaultLock }})
    - name: port
      expression: >-
        variables.annotations[?'redleader.dev/REDLEADER_LISTEN'].orValue(
        variables.settings[?'REDLEADER_LISTEN'].orValue(':9797')).find('[0-9]+$')
    - name: account
      expression: "object.spec.?serviceAccountName.orValue('') == '' ? 'default' : object.spec.serviceAccountName"
    - {name: asked, expression: "['cpu', 'memory'].filter(k, 'redleader.dev/' + k in variables.annotations)"}
    # The reason why the sidecar cannot be injected, if any. The redleader-injected policy reports it.
    - name: fault
      expression: >-
        object.metadata.labels['redleader.dev/inject'] == ''
        ? 'the label redleader.dev/inject has no value: it names the lock'
        : object.metadata.labels['redleader.dev/inject'].matches('^(?i:true|false|on|off|yes|no|enabled|disabled|0|1)$')
        ? 'the label redleader.dev/inject names the lock, which all apps with this value would share: use the name of the app, or remove the label'
        : !(variables.mode in ['all', 'label', 'readiness'])
        ? 'the mode is ' + variables.mode + ': set the annotation redleader.dev/mode to all, label or readiness'
        : variables.lock.replace('$(POD_NAMESPACE)', '').contains('$(')
        ? 'the annotation redleader.dev/REDLEADER_LOCK has $( in it, which can become another lock in each pod: write the name out'
        {{- if .Values.lease.enabled }}
        : format.dns1123Subdomain().validate(variables.lock).hasValue()
        ? 'the label redleader.dev/inject names a Lease: use small letters and digits, with - or . between them'
        {{- /* The CEL cost budget allows two authorizer checks per expression. */}}
        : !authorizer.serviceAccount(request.namespace, variables.account).group('coordination.k8s.io').resource('leases')
        .namespace(request.namespace).name(variables.lock).check('update').allowed()
        ? 'the account ' + variables.account + ' needs get, watch and update on the Lease ' + variables.lock
        + ', and create on leases: docs/guides/lease-backend.md has the Role'
        {{- end }}
        : variables.port == ''
        ? 'REDLEADER_LISTEN has no port: use :9797'
        : variables.asked.exists(k, !isQuantity(variables.annotations['redleader.dev/' + k]))
        ? 'the annotations redleader.dev/cpu and redleader.dev/memory take quantities, such as 100m and 32Mi'
        : variables.mode == 'label' && !authorizer.serviceAccount(request.namespace, variables.account)
        .group('').resource('pods').namespace(request.namespace).check('patch').allowed()
        ? 'the account ' + variables.account + ' may not patch pods, as mode label needs: '
        + (variables.account == 'default' ? 'give the pod its own account, and ' : '')
        + 'add it to the value serviceAccounts.' + request.namespace + ' of the chart redleader-injector, or use mode all or readiness'
        : ''
    # Environment variables whose defaults depend on the mode.
    - name: defaults
      expression: >-
        variables.mode == 'all' ? {{ toJson $all.settings }}
        : variables.mode == 'label' ? {{ toJson $label.settings }}
        : {{ toJson $readiness.settings }}
    # Only in mode label can the sidecar read its pod. Otherwise, it gets the ports of the first container.
    - name: ports
      expression: >-
        variables.mode == 'label' || variables.settings[?'REDLEADER_APP_DETECT'].orValue('') != 'on' ? ''
        : object.spec.containers[0].?ports.orValue([]).filter(p, p.?protocol.orValue('TCP') != 'SCTP')
        .map(p, string(p.containerPort)).join(',')
    # The binary rejects a bare 1 as ambiguous.
    - {name: detect, expression: "string(variables.ports) == '1' ? '1,' : string(variables.ports)"}
    # Sources of environment variables, in order of precedence.
    - name: layers
      expression: >-
        [variables.annotations.transformMapEntry(k, v, k.startsWith('redleader.dev/REDLEADER_'), {k.substring(14): string(v)}),
        {'{{ $lock }}': string(variables.lock), ?'REDLEADER_APP_DETECT': optional.ofNonZeroValue(string(variables.detect))},
        variables.settings, variables.defaults]
    - name: env
      expression: >-
        variables.layers.reverse().map(layer, layer.map(k, k.startsWith('REDLEADER_'), string(k)).sort()).flatten().distinct()
        .map(k, dyn({'name': dyn(k), 'value': dyn(variables.layers.filter(layer, k in layer)[0][k])}))
    # Mirrors `redleader.internal.resources`. Pod-level resources are shared with the sidecar.
    - name: usual
      expression: >-
        object.spec.?resources.?requests.hasValue() || object.spec.?resources.?limits.hasValue() ? dyn({})
        {{- if and $resources (not ($resources.limits).cpu) }}
        : object.spec.containers.all(c, c.?resources.?limits[?'cpu'].hasValue())
          {{- $fixedResources := include "redleader.internal.fixedResources" (dict "values" .Values) | fromJson }}
        ? dyn({{ include "redleader-injector.cel" $fixedResources }})
        {{- end }}
        : dyn({{ include "redleader-injector.cel" $resources }})
    - name: resources
      expression: >-
        ['requests', 'limits'].transformMapEntry(i, part, {part:
        (variables.usual[?part].orValue({}).filter(k, !(k in variables.asked)) + variables.asked).transformMapEntry(j, k,
        {k: k in variables.asked ? dyn(variables.annotations['redleader.dev/' + k]) : variables.usual[part][k]})})
    # OpenShift assigns the IDs from a range in a namespace annotation.
    - name: securityContext
      expression: >-
        namespaceObject.metadata.?annotations[?'openshift.io/sa.scc.uid-range'].hasValue()
        ? dyn({{ omit $security "runAsUser" "runAsGroup" | include "redleader-injector.cel" }})
        : dyn({{ include "redleader-injector.cel" $security }})
    - name: sidecar
      expression: >-
        variables.mode == 'all' ? {{ include "redleader-injector.container" $all }}
        : variables.mode == 'label' ? {{ include "redleader-injector.container" $label }}
        : {{ include "redleader-injector.container" $readiness }}
    - name: volumes
      expression: >-
        variables.mode == 'all' ? {{ include "redleader-injector.cel" $all.volumes }}
        : variables.mode == 'label' ? {{ include "redleader-injector.cel" $label.volumes }}
        : {{ include "redleader-injector.cel" $readiness.volumes }}
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          !object.metadata.?labels[?'redleader.dev/inject'].hasValue() ? []
          : variables.fault != ''
          ? (has(object.metadata.annotations) ? [] : [JSONPatch{op: 'add', path: '/metadata/annotations', value: {}}])
          + [JSONPatch{op: 'add', path: '/metadata/annotations/redleader.dev~1fault', value: variables.fault}]
          : (has(object.spec.initContainers) ? [] : [JSONPatch{op: 'add', path: '/spec/initContainers', value: []}])
          + [JSONPatch{op: 'add', path: '/spec/initContainers/0', value: variables.sidecar}]
          + (has(object.spec.volumes) ? [] : [JSONPatch{op: 'add', path: '/spec/volumes', value: []}])
          + variables.volumes.map(v, JSONPatch{op: 'add', path: '/spec/volumes/-', value: v})
          {{- with .Values.imagePullSecrets }}
          + (has(object.spec.imagePullSecrets) ? [] : [JSONPatch{op: 'add', path: '/spec/imagePullSecrets', value: []}])
          + {{ toJson . }}.filter(s, !object.spec.?imagePullSecrets.orValue([]).exists(own, own.?name.orValue('') == s.name))
          .map(s, JSONPatch{op: 'add', path: '/spec/imagePullSecrets/-', value: s})
          {{- end }}
          + (object.spec.?terminationGracePeriodSeconds.orValue(30) >= {{ int64 $label.grace }} ? []
          : [JSONPatch{op: 'add', path: '/spec/terminationGracePeriodSeconds', value: {{ int64 $label.grace }}}])
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {{- include "redleader.metadata" (dict "context" . "name" "redleader-injector" "global" true) | nindent 2 }}
spec: {policyName: redleader-injector}
