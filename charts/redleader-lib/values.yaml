# The values that the named templates read. A chart that depends on this one with the alias `redleader` has them under
# `.Values.redleader`. The README of the redleader chart documents them.
# The routing mode, which is required: `label`, `readiness`, `gate` or `all`. In mode `label`, your Service must select
# `redleader.dev/role: leader`. In mode `all`, it selects every replica.
mode: ""
lock: ""
fullnameOverride: ""
# Your Deployment or StatefulSet, which upgrades are compared with. Defaults to the Deployment named by
# `redleader.fullname`, or else the release's workload that runs redleader.
workload: {kind: "", name: ""}
global: {imageRegistry: ""}
commonLabels: {}
commonAnnotations: {}
# Your pods' labels besides those of the selector, by which the proxy's checks find their Services and NetworkPolicies.
podLabels: {}
image: {repository: redleader, tag: "", digest: "", pullPolicy: ""}
# Your chart defines the container. Only the ports, the resources, and the presence of an image and a command are used.
# `redleader.appProbes` also reads `startupProbe`, `readinessProbe`, `livenessProbe` and `lifecycle`.
# In the modes `readiness` and `all`, the sidecar runs the first two as well.
# With `wrap.enabled`, `redleader.env` reads the probes instead, and `env` for `$(NAME)` in their commands.
app: {image: "", command: [], port: null, ports: [], resources: {}, serviceAccountToken: false}
# You must set `enabled` if only the leader may serve a TCP port, except with `wrap.enabled`. The proxy requires the
# templates that README.md lists for it.
proxy:
  enabled: null
  protocol: http
  port: null
  forwardedFor: ""
  appAddress: ""
  maxConnections: null
  drainTimeout: ""
  startupCheck: ""
  routingDelay: ""
  checkIstioPolicies: true
replicasService: {type: ClusterIP, labels: {}, annotations: {}, spec: {}}
ingress: {enabled: false, className: "", annotations: {}, hosts: [], tls: [], backend: ""}
httpRoute: {enabled: false, annotations: {}, parentRefs: [], hostnames: [], rules: [], backend: ""}
wrap:
  enabled: false
  exitOnFailure: false
  onExit: ""
  onLost: ""
  stopSignal: ""
  stopTarget: ""
  onElected: ""
  onSteppedDown: ""
  hookTimeout: ""
preferZones: []
appReady: {detect: true, check: "", every: "", failures: null, grace: ""}
leadershipFile: ""
redis:
  addresses: []
  username: ""
  existingSecret: ""
  existingSecretKey: password
  tls: {enabled: false, existingSecret: "", clientCertificate: false}
  allowReplicatedNode: false
# Only the redleader chart bundles Redis nodes. With this library, set `redis.addresses`.
nodes: {enabled: null, count: 3, existingSecret: ""}
lease: {enabled: null, name: ""}
ttl: ""
clockMargin: 10%
renewEvery: ""
nodeTimeout: ""
grace: ""
quarantine: ""
connectTimeout: ""
maxFailedExtends: 0
handoverDelay: ""
stopTimeout: ""
finishTimeout: ""
terminationGracePeriodSeconds: null
publish: {label: null, condition: null, lease: "", events: false, deletionCost: null}
rbac: {create: true, rules: []}
admissionPolicy: {enabled: null}
serviceAccount: {create: true, name: "", annotations: {}}
pdb: {enabled: null}
allReplicasStopped: false
gated: false
rolloutHandover: null
strategy: null
listen: :9797
logLevel: info
extraEnv: []
volumeMounts: []
resources:
  requests: {}
  limits: {memory: 32Mi}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
