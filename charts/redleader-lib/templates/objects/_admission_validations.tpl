{{/*
Returns the variables and validations of a ValidatingAdmissionPolicy that restricts a replica's service account. The
account may change only the role of its own pod. On another pod with the same account it may only remove the leader
role and then set Ready to false, as a new leader does. The argument is a CEL expression for the account's name.
*/}}
{{- define "redleader.guard" -}}
variables:
  - name: own
    expression: >-
      object.metadata.name in request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].orValue([])
  - {name: labels, expression: "object.metadata.?labels.orValue({})"}
  - {name: oldLabels, expression: "oldObject.metadata.?labels.orValue({})"}
  - {name: annotations, expression: "object.metadata.?annotations.orValue({})"}
  - {name: oldAnnotations, expression: "oldObject.metadata.?annotations.orValue({})"}
  - {name: role, expression: "variables.labels[?'redleader.dev/role'].orValue('')"}
  - {name: oldRole, expression: "variables.oldLabels[?'redleader.dev/role'].orValue('')"}
  - {name: token, expression: "variables.annotations[?'redleader.dev/token'].orValue('')"}
  - {name: oldToken, expression: "variables.oldAnnotations[?'redleader.dev/token'].orValue('')"}
  - {name: cost, expression: "variables.annotations[?'controller.kubernetes.io/pod-deletion-cost'].orValue('')"}
  - {name: oldCost, expression: "variables.oldAnnotations[?'controller.kubernetes.io/pod-deletion-cost'].orValue('')"}
  # OpenShift's built-in admission writes the last two whenever a pod's labels change.
  - name: changeable
    expression: >-
      ['redleader.dev/token', 'controller.kubernetes.io/pod-deletion-cost',
      'openshift.io/scc', 'security.openshift.io/validated-scc-subject-type']
  - {name: status, expression: dyn(object.status)}
  - {name: oldStatus, expression: dyn(oldObject.status)}
  - name: ours
    expression: "object.status.?conditions.orValue([]).filter(c, c.type == 'redleader.dev/leader')"
  - name: oldOurs
    expression: "oldObject.status.?conditions.orValue([]).filter(c, c.type == 'redleader.dev/leader')"
  - name: ready
    expression: "object.status.?conditions.orValue([]).filter(c, c.type == 'Ready')"
  - name: oldReady
    expression: "oldObject.status.?conditions.orValue([]).filter(c, c.type == 'Ready')"
validations:
  - expression: >-
      variables.labels.all(k, k == 'redleader.dev/role' || (k in variables.oldLabels && variables.labels[k] == variables.oldLabels[k]))
      && variables.oldLabels.all(k, k == 'redleader.dev/role' || k in variables.labels)
    message: redleader's account may change no label but redleader.dev/role
  - expression: >-
      variables.annotations.all(k, k in variables.changeable
      || (k in variables.oldAnnotations && variables.annotations[k] == variables.oldAnnotations[k]))
      && variables.oldAnnotations.all(k, k in variables.changeable || k in variables.annotations)
    message: redleader's account may change no annotation but its token and the deletion cost
  - expression: >-
      object.spec == oldObject.spec
      && object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])
      && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])
    message: redleader's account may change nothing of a pod but its role
  # Compared as a map, so that no field is missed: the phase can terminate a pod, and the IP can divert its traffic.
  - expression: >-
      variables.status.all(k, k == 'conditions' || (k in variables.oldStatus && variables.status[k] == variables.oldStatus[k]))
      && variables.oldStatus.all(k, k == 'conditions' || k in variables.status)
    message: redleader's account may change nothing of a pod's status but its condition
  - expression: >-
      object.status.?conditions.orValue([]).filter(c, !(c.type in ['redleader.dev/leader', 'Ready']))
      == oldObject.status.?conditions.orValue([]).filter(c, !(c.type in ['redleader.dev/leader', 'Ready']))
    message: redleader's account may change no condition but redleader.dev/leader
  - expression: >-
      variables.ready == variables.oldReady || (
      !variables.own
      && variables.oldReady.map(c, c.status) == ['True'] && variables.ready.map(c, c.status) == ['False']
      && variables.oldOurs.map(c, c.status) == ['False'] && variables.ours == variables.oldOurs)
    message: >-
      redleader's account may change no condition but redleader.dev/leader, and Ready only from True to False on another
      pod whose redleader.dev/leader is False
  - expression: >-
      variables.own || (
      object.spec.serviceAccountName == {{ . }}
      && (variables.role == variables.oldRole || (variables.oldRole == 'leader' && variables.role == 'standby'))
      && variables.token == variables.oldToken
      && (variables.cost == variables.oldCost || variables.cost == '')
      && (variables.ours == variables.oldOurs || variables.ours.all(c, c.status == 'False')))
    message: redleader's account may only take the role away from another pod of its own
{{- end -}}
