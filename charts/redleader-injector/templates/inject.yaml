{{- $label := include "redleader-injector.injected" (dict "context" . "mode" "label") | fromJson -}}
{{- $readiness := include "redleader-injector.injected" (dict "context" . "mode" "readiness") | fromJson -}}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {{- include "redleader.metadata" (dict "context" . "name" "redleader-injector" "global" true) | nindent 2 }}
spec:
  paramKind: {apiVersion: v1, kind: ConfigMap}
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
    objectSelector:
      matchExpressions: [{key: redleader.dev/inject, operator: Exists}]
  matchConditions:
    - name: has-no-sidecar
      expression: "!object.spec.?initContainers.orValue([]).exists(c, c.name == 'redleader')"
  variables:
    - {name: data, expression: "params.?data.orValue({})"}
    - {name: annotations, expression: "object.metadata.?annotations.orValue({})"}
    - name: mode
      expression: variables.annotations[?'redleader.dev/mode'].orValue(variables.data[?'mode'].orValue('label'))
    - name: lock
      expression: >-
        variables.annotations[?'redleader.dev/REDLEADER_LOCK'].orValue(
        'redleader:' + request.namespace + '/' + object.metadata.labels['redleader.dev/inject'])
    - name: port
      expression: >-
        variables.annotations[?'redleader.dev/REDLEADER_LISTEN'].orValue(
        variables.data[?'REDLEADER_LISTEN'].orValue(':9797')).find('[0-9]+$')
    - name: account
      expression: "object.spec.?serviceAccountName.orValue('') == '' ? 'default' : object.spec.serviceAccountName"
    # Why there can be no sidecar. The policy redleader-injected reports it.
    - name: fault
      expression: >-
        object.metadata.labels['redleader.dev/inject'] == ''
        ? 'the label redleader.dev/inject has no value: it names the lock'
        : !(variables.mode in ['label', 'readiness'])
        ? 'the mode is ' + variables.mode + ': set the annotation redleader.dev/mode to label or readiness'
        : variables.data[?'image'].orValue('') == ''
        ? 'the ConfigMap {{ .Release.Namespace }}/redleader-injector has no image'
        : variables.data[?'REDLEADER_REDIS'].orValue('') == '' && !('redleader.dev/REDLEADER_REDIS' in variables.annotations)
        ? 'the ConfigMap {{ .Release.Namespace }}/redleader-injector has no REDLEADER_REDIS'
        : variables.port == ''
        ? 'REDLEADER_LISTEN has no port: use :9797'
        : variables.mode == 'label' && !authorizer.serviceAccount(request.namespace, variables.account)
        .group('').resource('pods').namespace(request.namespace).check('patch').allowed()
        ? 'the account ' + variables.account + ' may not patch pods, as mode label needs: add ' + request.namespace
        + ' to the value namespaces of the chart redleader-injector, or use mode readiness'
        : ''
    # Variables whose defaults follow from the mode.
    - name: defaults
      expression: >-
        variables.mode == 'label' ? {{ toJson $label.own }} : {{ toJson $readiness.own }}
    # In mode readiness the sidecar cannot read its pod, so it gets the ports of the first container.
    - name: ports
      expression: >-
        variables.mode == 'label' || variables.data[?'REDLEADER_APP_DETECT'].orValue('') != 'on' ? ''
        : object.spec.containers[0].?ports.orValue([]).filter(p, p.?protocol.orValue('TCP') != 'SCTP')
        .map(p, string(p.containerPort)).join(',')
    - name: env
      expression: >-
        [dyn({'name': dyn('REDLEADER_LOCK'), 'value': dyn(variables.lock)})]
        + (variables.defaults.filter(k, !(k in variables.data))
        + variables.data.filter(k, k.startsWith('REDLEADER_') && k != 'REDLEADER_LOCK'))
        .filter(k, !('redleader.dev/' + k in variables.annotations))
        .map(k, dyn({'name': dyn(k), 'value': dyn(k == 'REDLEADER_APP_DETECT' && variables.ports != ''
        ? variables.ports : variables.data[?k].orValue(variables.defaults[?k].orValue('')))}))
        + variables.annotations.filter(k, k.startsWith('redleader.dev/REDLEADER_') && k != 'redleader.dev/REDLEADER_LOCK')
        .map(k, dyn({'name': dyn(k.substring(14)), 'value': dyn(variables.annotations[k])}))
    - name: sidecar
      expression: >-
        {{ include "redleader-injector.byMode" (list $label.container $readiness.container) }}
    - name: volumes
      expression: >-
        {{ include "redleader-injector.byMode" (list $label.volumes $readiness.volumes) }}
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          variables.fault != ''
          ? (has(object.metadata.annotations) ? [] : [JSONPatch{op: 'add', path: '/metadata/annotations', value: {}}])
          + [JSONPatch{op: 'add', path: '/metadata/annotations/redleader.dev~1fault', value: variables.fault}]
          : (has(object.spec.initContainers) ? [] : [JSONPatch{op: 'add', path: '/spec/initContainers', value: []}])
          + [JSONPatch{op: 'add', path: '/spec/initContainers/0', value: variables.sidecar}]
          + (has(object.spec.volumes) ? [] : [JSONPatch{op: 'add', path: '/spec/volumes', value: []}])
          + variables.volumes.map(v, JSONPatch{op: 'add', path: '/spec/volumes/-', value: v})
          + (object.spec.?terminationGracePeriodSeconds.orValue(30) >= {{ int64 $label.grace }} ? []
          : [JSONPatch{op: 'add', path: '/spec/terminationGracePeriodSeconds', value: {{ int64 $label.grace }}}])
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {{- include "redleader.metadata" (dict "context" . "name" "redleader-injector" "global" true) | nindent 2 }}
spec:
  policyName: redleader-injector
  # Without the ConfigMap no sidecar is added, and the policy redleader-injected refuses the pod.
  paramRef: {name: redleader-injector, namespace: {{ .Release.Namespace | quote }}, parameterNotFoundAction: Allow}
