# Defaults and validation rules for this chart's own values.
# The library's values/_rules.tpl has the rest, and the format.

# The default termination grace period grows with the timers. Other charts may not render the computed period.
growsTerminationPeriod: true
# The library has no default, because it cannot know whether another chart's Service selects the role label.
defaultMode: label
# The chart knows everything that uses the service account, so its admission policy also matches the account by name.
ownsPodSpec: true

defaults:
  app:
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
  nodes:
    image: valkey/valkey:9.1
    command: valkey-server
    persistence: {enabled: false, size: 100Mi}
    resources: {requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 128Mi}}
    podSecurityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    spread: ScheduleAnyway
  service: {type: ClusterIP}
  networkPolicy: {enabled: false}
  monitoring:
    podMonitor: {enabled: false, interval: 15s}
    serviceMonitor: {enabled: false, interval: 15s}
    rules: {enabled: false, excludeRules: [], runbookUrl: ""}
    dashboards: {enabled: false}
  wait: {enabled: true, timeout: 4m}
  labelLeader: {enabled: true}
  errands:
    podLabels: {sidecar.istio.io/inject: "false"}
    podAnnotations: {linkerd.io/inject: disabled}

rules:
  - {form: condition, values: [enabled]}
  - form: switch
    values: [autoscaled, nodes.persistence.enabled, networkPolicy.enabled, wait.enabled, labelLeader.enabled,
      monitoring.podMonitor.enabled, monitoring.serviceMonitor.enabled, monitoring.rules.enabled, monitoring.dashboards.enabled]
  - {form: notSwitch, values: [app.image, nodes.image, priorityClassName, nodes.priorityClassName, nodes.persistence.storageClassName]}
  - {form: image, values: [app.image, nodes.image]}
  - {form: digest, values: [app.imageDigest, nodes.imageDigest]}
  - {form: pullPolicy, values: [app.imagePullPolicy, nodes.imagePullPolicy]}
  - {form: name, values: [priorityClassName, nodes.priorityClassName, nodes.persistence.storageClassName]}
  - {form: duration, from: 0s, to: 36500d, values: [wait.timeout, monitoring.podMonitor.interval, monitoring.serviceMonitor.interval]}
  - form: label
    values: [podLabels.*, nodes.podLabels.*, errands.podLabels.*, service.labels.*, nodeSelector.*, nodes.nodeSelector.*,
      monitoring.podMonitor.labels.*, monitoring.serviceMonitor.labels.*, monitoring.rules.labels.*,
      "tolerations[].value", "nodes.tolerations[].value"]
  - form: annotation
    values: [podAnnotations.*, nodes.podAnnotations.*, errands.podAnnotations.*, service.annotations.*, deploymentAnnotations.*]
  # Kubernetes requires strings in these fields, but users often write numbers or booleans.
  - verbatim: true
    values: ["app.args[]", "app.ports[].appProtocol", "podSpec.dnsConfig.options[].value", "podSecurityContext.sysctls[].value",
      "nodes.podSecurityContext.sysctls[].value", "app.lifecycle.*.exec.command[]",
      "extraContainers[].env[].value", "extraContainers[].command[]", "extraContainers[].args[]",
      "initContainers[].env[].value", "initContainers[].command[]", "initContainers[].args[]",
      "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[].matchExpressions[].values[]",
      "nodes.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[].matchExpressions[].values[]"]
  - {values: ["monitoring.rules.excludeRules[]"]}
  - {values: [service.type], oneOf: [ClusterIP, NodePort, LoadBalancer]}
  - {values: [nodes.spread], oneOf: [ScheduleAnyway, DoNotSchedule]}
  - {form: number, from: 1, to: 15, values: [nodes.minDomains]}
  - values: [nodes.command]
    pattern: '[\w/.-]+'
    must: be the name or path of an executable, without arguments
  - values: [nodes.persistence.size]
    pattern: '\d*\.?\d+([KMGTPE]i|[kMGTPE]|[eE]\d+)|\d{7,}'
    never: '^[0.]+(\pL|$)'
    must: be a size with a unit of Kubernetes, such as 100Mi or 1Gi
  - values: [monitoring.rules.runbookUrl]
    pattern: 'https?://[^\s]+'
    must: be a URL that begins with http:// or https://
