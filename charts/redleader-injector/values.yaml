# Every value of the chart. The table in README.md is generated from these comments.

# Required: `all` (every replica gets requests), `label` (your Service selects the leader's label) or `readiness`
# (standbys are not Ready). A pod can override it with the annotation `redleader.dev/mode`.
mode: ""
# The service accounts whose pods may use mode `label`, by namespace, as in `shop: [web]`. They get RBAC permission to
# read pods and to change their own pods' role label.
serviceAccounts: {}
# Namespaces in which a policy or webhook adds the label `redleader.dev/inject`, besides those in `serviceAccounts`.
# Unless `mode` is `all`, each needs an entry there, which may be empty.
namespaces: []
# Omit the sidecar's user ID in all namespaces, not only in those with an OpenShift UID range.
openshift: false

global:
  # Registry for an image that does not name one, such as `registry.example/mirror`.
  imageRegistry: ""
  # Names of image pull Secrets in each pod's namespace.
  imagePullSecrets: []

image:
  # The redleader image repository. Your cluster must be able to pull from it.
  repository: redleader
  # Image tag. Defaults to the chart's redleader version.
  tag: ""
  # Image digest (`sha256:…`), which overrides the tag.
  digest: ""
  # `Always`, `IfNotPresent` or `Never`. If empty, the Kubernetes default applies.
  pullPolicy: ""

lease:
  # Keep each lock on the Lease named by the pod's label instead of on Redis nodes. The pod's service account needs the
  # RBAC permissions in docs/guides/lease-backend.md.
  enabled: false

redis:
  # The Redis nodes, as `HOST:PORT` or URLs without passwords. The names must resolve from every namespace.
  addresses: []
  # The ACL user. Use `redleader-$(POD_NAMESPACE)` for one user per namespace.
  username: ""
  # Name of a Secret with the Redis password, in each pod's namespace.
  existingSecret: ""
  # The password's key in that Secret.
  existingSecretKey: password
  tls:
    # Use TLS for addresses that are not URLs.
    enabled: false
    # Name of a Secret with `ca.crt` for a private CA, in each pod's namespace.
    existingSecret: ""
    # Also use `tls.crt` and `tls.key` from that Secret, for Redis nodes that require a client certificate.
    clientCertificate: false
  # Campaign even if the only Redis node has Redis replicas, as most managed services do. A failover during a network
  # partition can then cause two leaders: see docs/guides/single-redis.md.
  allowReplicatedNode: false

# The lock's TTL, which is how long a crashed leader blocks the other replicas. The other timings are derived from it.
# Defaults to 8s, or 15s on a Lease.
ttl: ""
# Maximum difference between clock rates.
clockMargin: 10%
# Time before the deadline at which work must stop if extends fail. Defaults to 3s.
grace: ""
# Time for which a Redis node cannot vote after it restarts or is new to a lock. Defaults to ttl x (1 + clockMargin).
# On a single Redis node, the quarantine lasts 1.5 times this value.
quarantine: ""
# Preferred zones for the leader, best first, as in the Kubernetes node label `topology.kubernetes.io/zone`.
preferZones: []
# Extra environment variables for every sidecar, such as `REDLEADER_LOG_LEVEL: debug`. docs/reference/flags.md lists
# them.
settings: {}
# Confirms that all labelled pods are stopped. Set it for a single upgrade that changes `lease.enabled` or more than one
# Redis node.
allReplicasStopped: false

monitoring:
  podMonitor:
    # Create one PodMonitor for the injected sidecars of all namespaces.
    enabled: false
    # Labels that your Prometheus selects the PodMonitor by.
    labels: {}
    # The scrape interval.
    interval: 15s

# Labels added to all objects of the chart.
commonLabels: {}
# Annotations added to all objects of the chart.
commonAnnotations: {}
# Resources of the sidecar. Requests default to 10m and 16Mi. If only the pod's own containers have CPU limits, the
# sidecar gets one too, and its requests default to its limits.
resources:
  requests: {}
  limits: {memory: 32Mi}
# The sidecar's security context. The default complies with Pod Security `restricted` in any pod.
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}
