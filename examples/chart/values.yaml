replicaCount: 2
image:
  repository: nginxinc/nginx-unprivileged
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
fullnameOverride: ""
serviceAccount:
  create: true
  name: ""
  annotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
service:
  type: ClusterIP
  port: 8080
resources: {}
livenessProbe:
  httpGet: {path: /, port: http}
readinessProbe:
  httpGet: {path: /, port: http}
# In mode `all`, set {preStop: {sleep: {seconds: 5}}}, so that a pod leaves the Service before it stops.
lifecycle: {}

# The values of the library chart.
redleader:
  # `label`, `readiness` or `all`.
  mode: label
  proxy:
    # Every client follows the leader, also on an open connection. In mode `all`, set this to false.
    enabled: true
    # `http` for plain HTTP/1, or `tcp`, with which the app sees its own pod as every client.
    protocol: http
  image:
    repository: registry.example/redleader
  redis:
    addresses: [redis-redleader-node-0, redis-redleader-node-1, redis-redleader-node-2]
    existingSecret: redis-redleader-nodes
  # In mode `readiness`, this keeps the old leader during a broken rollout.
  rolloutHandover: true
