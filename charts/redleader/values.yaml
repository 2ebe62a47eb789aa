# Every value of the chart, by topic. The tables in README.md are generated from these comments and headings.

## Your app

app:
  # Your app's image. If empty, the pods run only redleader.
  image: ""
  # Digest of the app's image (`sha256:…`), which overrides its tag.
  imageDigest: ""
  # The app's command. Required with `wrap.enabled`.
  command: []
  # The app's arguments.
  args: []
  # The port on which the app serves requests. Without a port, no Service is created.
  port: null
  # Additional ports. Each has a `name` and a `port`, and optionally `servicePort`, `protocol`, `appProtocol` and
  # `proxy`. With the proxy, a TCP port needs `proxy`: `http`, `tcp`, or `none` to bypass it. It defaults to `http` only if
  # `appProtocol` is `http` or `kubernetes.io/ws`.
  ports: []
  # The app's environment variables.
  env: []
  # ConfigMaps and Secrets from which the app gets more environment variables.
  envFrom: []
  # `Always`, `IfNotPresent` or `Never`. If empty, the Kubernetes default applies.
  imagePullPolicy: ""
  # The app's volume mounts.
  volumeMounts: []
  # The app's resource requests and limits.
  resources: {}
  # Mount a service account token, for an app that calls the API server itself.
  serviceAccountToken: false
  # The app's startup probe. With `wrap.enabled` it is the leader's startup check, unless `proxy.startupCheck` is set.
  startupProbe: {}
  # The app's readiness probe. A pod receives requests only while it passes. With `wrap.enabled` it is the leader's
  # readiness check instead, for which the proxy holds requests after each start.
  readinessProbe: {}
  # The app's liveness probe. With `wrap.enabled` the leader runs it, and stops the app and hands over if it fails.
  livenessProbe: {}
  # The app's lifecycle hooks. Not allowed with `wrap.enabled`. With the proxy, a `preStop` hook that only sleeps
  # becomes the one that delays the app's SIGTERM for a handover, and raises `proxy.routingDelay`. Any other `preStop`
  # hook must request `/drained`, or `/finished` in a gated pod, unless you set `finishTimeout`.
  lifecycle: {}
  # The app's security context. The default complies with Pod Security `restricted`; null omits it.
  securityContext:
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL]}

## Images

image:
  # The redleader image repository. Your cluster must be able to pull from it.
  repository: redleader
  # Image tag. Defaults to the chart's redleader version.
  tag: ""
  # Image digest (`sha256:…`), which overrides the tag.
  digest: ""
  # `Always`, `IfNotPresent` or `Never`. If empty, the Kubernetes default applies.
  pullPolicy: ""

# Image pull Secrets, as in a pod spec.
imagePullSecrets: []

global:
  # Registry for all images that do not name one, such as `registry.example/mirror`.
  imageRegistry: ""
  # Image pull Secrets in addition to `imagePullSecrets`, as names or as in a pod spec.
  imagePullSecrets: []

## Replicas and routing mode

# Number of replicas. Two are enough for a fast handover. Without `wrap.enabled`, each runs the whole app.
replicas: 3
# Let an autoscaler manage the replica count, like `replicas: null`. An upgrade keeps the current count.
autoscaled: false
# The routing mode: `label` (the Service selects the leader's label), `readiness` (standbys are not Ready), `gate` (a pod
# readiness gate) or `all` (every replica serves, and only background work follows the leader). docs/guides/modes.md
# compares them. Defaults to `label`; an existing release keeps its mode.
mode: ""
# Make only the leader's pod Ready. This sets mode `readiness`, `publish.label`, `publish.condition` and
# `rolloutHandover`. With the proxy, a former leader stays Ready until its successor is, unless a Service bypasses it.
gated: false

## Proxy

proxy:
  # Route the Service through redleader's proxy, which passes requests only to the leader's app. In mode `label`, it also
  # holds them during a handover. You must set this if only the leader may serve a TCP port, except with `wrap.enabled`.
  # Choose false only if the app closes its connections when it stops leading. docs/guides/proxy.md describes the proxy.
  enabled: null
  # The protocol of `app.port` only: `http` for plain HTTP/1.1 and WebSocket, or `tcp` for TLS, gRPC and databases.
  # On a `tcp` port, the app sees its own pod as every client.
  protocol: http
  # The proxy port of the first proxied port. If a Service of your own has a number as its `targetPort`, set that number
  # here, and move the app to another port; `service.port` keeps the number of the chart's Service. Defaults to 9080, or
  # the next free port.
  port: null
  # `append` adds the address of the proxy's client to `X-Forwarded-For`, and `keep` leaves the header as it arrives. You
  # must set this if `ingress` or `httpRoute` leads to an `http` port. Otherwise it defaults to `append`.
  forwardedFor: ""
  # By default, the proxy connects to a local address other than its source address, so that the app does not take remote
  # clients for local ones. `pod` connects to the pod's IP, for an app that rejects loopback connections or has virtual
  # hosts by IP. A rule such as Apache's `Require local` then admits every client.
  appAddress: ""
  # Maximum number of connections that each replica's proxy accepts. Defaults to 10000.
  maxConnections: null
  # Time for which a handover waits for requests in flight. The app gets its whole `stopTimeout` afterwards, and with
  # `wrap.enabled` its open requests continue meanwhile. Defaults to `stopTimeout` if you set that, and otherwise to 10s.
  # Unless you set it, a sidecar's planned handover gives a request that may write at least 30s.
  drainTimeout: ""
  # Hold requests after each election and each restart of the app until this check passes: a path on the first proxied
  # port, such as `/healthz`, any form of `appReady.check`, or a Kubernetes probe as JSON. A leader steps down if it does
  # not pass within the start budget, which is at least `appReady.grace`.
  startupCheck: ""
  # Time for which a terminating pod keeps forwarding, so that Services and load balancers can remove it. Defaults to 5s.
  # A longer sleep in the app's `preStop` hook raises it.
  routingDelay: ""
  # Reject Istio policies that clients could bypass through the proxy's ports. If the cluster has Istio's API, Helm needs
  # the permission to list them.
  checkIstioPolicies: true

## Services and ingress

service:
  # The Service type.
  type: ClusterIP
  # The Service's port. Defaults to `app.port`.
  port: null
  # Extra labels of the Service.
  labels: {}
  # Annotations of the Service.
  annotations: {}
  # Extra fields of the Service spec, such as `ipFamilyPolicy` or `loadBalancerClass`.
  spec: {}

replicasService:
  # The type of the Service `NAME-replicas`, which selects all replicas and exists only with `proxy.enabled`. A load
  # balancer that connects to Kubernetes nodes needs `NodePort` or `LoadBalancer`.
  type: ClusterIP
  # Extra labels of that Service.
  labels: {}
  # Annotations of that Service, such as the backend settings of an ingress controller.
  annotations: {}
  # Extra fields of that Service's spec, such as `externalTrafficPolicy`. `ipFamilies` and `ipFamilyPolicy` default to
  # those in `service.spec`.
  spec: {}

ingress:
  # Create an Ingress for the app's first port. docs/guides/ingress.md has tested settings for Traefik.
  enabled: false
  # The IngressClass. Defaults to the cluster's default class.
  className: ""
  # Annotations of the Ingress.
  annotations: {}
  # The hosts. Each has a `host`, and optionally `paths` with a `path` and a `pathType`, which default to `/` and `Prefix`.
  hosts: []
  # The TLS certificates. Each has a `secretName` and `hosts`.
  tls: []
  # The Service to point to: `replicas` or `leader`. Defaults to `replicas` with `proxy.enabled`, and else to `leader`.
  # After you turn the proxy on, that default takes effect at the first upgrade in which all running pods have it.
  # In mode `all`, the route reaches every replica, and `leader` is rejected.
  backend: ""

httpRoute:
  # Create a Gateway API HTTPRoute for the app's first port.
  enabled: false
  # Annotations of the HTTPRoute.
  annotations: {}
  # The Gateways to attach to. Each has a `name`, and optionally a `namespace` and a `sectionName`.
  parentRefs: []
  # The host names to match. If empty, those of the Gateway apply.
  hostnames: []
  # The rules, with `matches`, `filters` or `timeouts`. The chart adds the backend. Defaults to one rule for all requests.
  rules: []
  # The Service to point to, as in `ingress.backend`.
  backend: ""

## Process wrapper

wrap:
  # Run `app.command` under `redleader run --`, so that it runs only on the leader. Use this for an app with local
  # files, or with background work that does not check for leadership. It is rejected in mode `all`.
  enabled: false
  # Hand over and end the container after any exit of the command, or a failed startup or liveness probe. The kubelet then
  # starts a fresh container, counts the restart and keeps the previous log. Recommended for servers.
  exitOnFailure: false
  # Action when the command exits: `exit`, `restart` or `release`. Defaults to `exit`. `wrap.exitOnFailure` overrides it.
  onExit: ""
  # Action when leadership is lost: `stop`, `signal=SIG` or `exit`. Defaults to `stop`.
  onLost: ""
  # The signal that stops the command. Defaults to `TERM`.
  stopSignal: ""
  # The processes that get that signal: `program` (only the command, as under the kubelet), `all`, or `auto`, which also
  # signals each process whose parent has exited or ignores the signal, and all others shortly before SIGKILL. Defaults
  # to `auto`.
  stopTarget: ""
  # A command that runs when a replica is elected, before `app.command` starts.
  onElected: ""
  # A command that runs after `app.command` has stopped, before the lock is released.
  onSteppedDown: ""
  # Timeout of `onElected` and of `onSteppedDown`. Defaults to the app grace and to half of `grace`, respectively.
  hookTimeout: ""

## Lock and backend

# The lock name. Defaults to `redleader:NAMESPACE/FULLNAME`, which is unique per release. It cannot change while
# replicas run.
lock: ""

lease:
  # Keep the lock on a Kubernetes Lease instead of on Redis nodes. docs/choosing.md compares the backends.
  # Defaults to false.
  enabled: null
  # The Lease's name, which defaults to the name of the release's objects. To replace client-go's leader election in a
  # rollout, use the name of its Lease. It is ignored if `lease.enabled` is false, and rejected if that is unset.
  name: ""

redis:
  # External Redis nodes, as `HOST:PORT` or URLs without passwords. If empty, the chart runs its own unless
  # `lease.enabled` is set; see `nodes`.
  addresses: []
  # The ACL user.
  username: ""
  # Name of a Secret with the Redis password.
  existingSecret: ""
  # The password's key in that Secret.
  existingSecretKey: password
  tls:
    # Use TLS for addresses that are not URLs.
    enabled: false
    # Name of a Secret with `ca.crt` for a private CA. It also applies to `rediss://` URLs.
    existingSecret: ""
    # Also use `tls.crt` and `tls.key` from that Secret, for Redis nodes that require a client certificate.
    clientCertificate: false
  # Campaign even if the only Redis node has Redis replicas, as most managed services do. A failover during a network
  # partition can then cause two leaders: see docs/guides/single-redis.md.
  allowReplicatedNode: false

# Confirms that all replicas are stopped. Set it for a single upgrade that changes the lock name, `lease.enabled`, or
# more than one Redis node.
allReplicasStopped: false

## Bundled Redis nodes

nodes:
  # Run Redis nodes as part of the release. Defaults to true if `redis.addresses` is empty and `lease.enabled` is false.
  enabled: null
  # Number of Redis nodes: 3 tolerate one failure, and 5 tolerate two. Add or remove only one per upgrade. The chart
  # runs at most 9, and `redis.addresses` may list up to 15 external ones.
  count: 3
  # A Valkey image, or Redis 6.2 or newer. It must contain a shell. The default comes from `global.imageRegistry`, or else
  # from Docker Hub.
  image: valkey/valkey:9.1
  # Digest of that image (`sha256:…`), which overrides its tag.
  imageDigest: ""
  # `Always`, `IfNotPresent` or `Never`. If empty, the Kubernetes default applies.
  imagePullPolicy: ""
  # The server executable in that image.
  command: valkey-server
  # Name of a Secret with the nodes' password under the key `password` (printable ASCII without spaces, quotes or
  # backslashes; a trailing newline is dropped). By default the first install generates one. `helm template` and
  # Argo CD generate another each time, so see docs/guides/gitops.md.
  existingSecret: ""
  persistence:
    # Store the Redis nodes' data on persistent volumes. This is optional: data loss costs one quarantine, like any
    # restart.
    enabled: false
    # Size of each volume.
    size: 100Mi
    # Storage class of the volumes. Defaults to the cluster's default class.
    storageClassName: ""
  # Resource requests and limits of each Redis node.
  resources:
    requests: {cpu: 20m, memory: 32Mi}
    limits: {memory: 128Mi}
  # Security context of the Redis pods, with the user ID of the official image. null omits it.
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 999
    runAsGroup: 999
    fsGroup: 999
    seccompProfile: {type: RuntimeDefault}
  # Security context of the Redis containers.
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  # Extra labels of the Redis pods.
  podLabels: {}
  # Annotations of the Redis pods.
  podAnnotations: {}
  # Node selector of the Redis pods.
  nodeSelector: {}
  # Tolerations of the Redis pods.
  tolerations: []
  # Affinity of the Redis pods. Unless you set `podAntiAffinity`, they are spread over zones where possible.
  affinity: {}
  # Replaces the default spread over Kubernetes nodes and zones. A constraint without a `labelSelector` selects the
  # Redis pods.
  topologySpreadConstraints: null
  # Priority class of the Redis pods. Set it at least as high as `priorityClassName`, which they do not inherit.
  priorityClassName: ""
  # Redis nodes on one Kubernetes node fail together. `ScheduleAnyway` spreads them where possible. `DoNotSchedule` lets
  # their number differ by at most one between Kubernetes nodes, including tainted ones, so with two it allows 2 + 1.
  spread: ScheduleAnyway
  # With `DoNotSchedule`, the number of Kubernetes nodes to spread over. Set it to 3, so that a Redis pod stays Pending
  # instead of joining another while the cluster has fewer.
  minDomains: null

## App health and leader priority

appReady:
  # Prefer replicas whose app is running, based on its first port and its probes. In mode `label`, a rollout also
  # waits for the app. Disable this if the app opens its port only while it leads; a leader whose pod is not in the
  # Service then keeps its lock.
  detect: true
  # Campaign only while the app is healthy: `http://127.0.0.1:PORT/PATH`, `file:PATH`, or with `wrap.enabled`
  # `exec:COMMAND`.
  check: ""
  # Interval and timeout of the health check. Defaults to 1s.
  every: ""
  # Number of consecutive failed checks after which the leader steps down. Defaults to 3.
  failures: null
  # Time without any leader after which a replica with an unhealthy app may lead. Defaults to 1m. A rollout waits
  # equally long for the app's port, the proxy for a starting app, and a new leader for its pod to become Ready.
  grace: ""

# Preferred zones for the leader, best first, as in the Kubernetes node label `topology.kubernetes.io/zone`. Requires
# Kubernetes 1.35, which copies that label to each pod.
preferZones: []

## Monitoring and logs

monitoring:
  podMonitor:
    # Create a PodMonitor, which includes standbys.
    enabled: false
    # Labels that your Prometheus selects the PodMonitor by.
    labels: {}
    # The scrape interval.
    interval: 15s
  serviceMonitor:
    # Create a ServiceMonitor, and a headless Service that includes standbys.
    enabled: false
    # Labels that your Prometheus selects the ServiceMonitor by.
    labels: {}
    # The scrape interval.
    interval: 15s
  rules:
    # Create a PrometheusRule with the alerts and recording rules.
    enabled: false
    # Names of alerts and recording rules to exclude.
    excludeRules: []
    # Labels that your Prometheus selects the PrometheusRule by.
    labels: {}
    # Base URL of your copy of the repository, for the links from alerts to docs/runbooks.
    runbookUrl: ""
  dashboards:
    # Create a ConfigMap for each Grafana dashboard, and a GrafanaDashboard if the operator is installed.
    enabled: false

# The log level: `error`, `warn`, `info`, `debug` or `trace`.
logLevel: info

## Scheduling

# Node selector of the replicas.
nodeSelector: {}
# Tolerations of the replicas.
tolerations: []
# Affinity of the replicas. Unless you set `podAntiAffinity`, they are spread over zones where possible.
affinity: {}
# Replaces the default spread over Kubernetes nodes and zones. A constraint without a `labelSelector` selects the
# replicas.
topologySpreadConstraints: null
# Priority class of the replicas. Set `nodes.priorityClassName` too, or other pods can preempt the Redis nodes.
priorityClassName: ""

## Rollouts and termination

# In modes `readiness` and `gate`, keep the old leader during a rollout until a new pod's app is ready, and then hand
# over. Recommended in those modes, and ignored in `label` and `all`. docs/guides/modes.md has its requirements and
# limits. Defaults to the value of `gated`.
rolloutHandover: null
# The Deployment's update strategy. If all pods are Ready, the Kubernetes default applies. If only the leader is, the
# default replaces all pods at once, because other strategies deadlock without `rolloutHandover`.
strategy: null
# Number of old ReplicaSets that Kubernetes keeps. Defaults to 10.
revisionHistoryLimit: null

pdb:
  # Create a PodDisruptionBudget with `maxUnavailable: 1`. Defaults to true in the modes `label` and `all` with two or
  # more replicas. It is rejected if only the leader is Ready, because it would block every drain.
  enabled: null

# Time for which a resigning leader keeps the lock after it announces its step-down, so that the Service updates first.
# A terminating leader instead stays alive this long after its release, so that late connections do not hang.
# Defaults to 1.5 s in mode `label`, and to 3 s in the modes `readiness` and `gate`. It defaults to 0 s in mode `all`, in
# mode `label` with `proxy.enabled`, and for a wrapped app without a port.
handoverDelay: ""
# Time after which redleader kills an app under `wrap.enabled` that has not stopped. It does not limit a sidecar's app,
# which stops after the handover, or without the proxy leads until it exits: see
# docs/guides/without-the-proxy.md#apps-that-stop-slowly.
# With `wrap.enabled`, it defaults to what your `terminationGracePeriodSeconds` leaves, and otherwise to 35s: see
# docs/reference/chart.md#stop-timeout. A sidecar's default is 10s.
stopTimeout: ""
# Time for which a planned handover waits for the app's tasks to finish their jobs, while the leader keeps serving.
# Defaults to 30s, or to what a longer `terminationGracePeriodSeconds` of yours leaves. Not allowed with `wrap.enabled`.
finishTimeout: ""
# The pod's termination grace period. The chart checks that it covers drain (5 s), stopTimeout or handoverDelay, and the
# election's shutdown. With `proxy.enabled` it must cover two drain timeouts too. The default is 96 with the proxy, and
# grows with `finishTimeout` and other timers: see docs/reference/chart.md#termination-grace-period.
terminationGracePeriodSeconds: null

## Election timing

# The lock's TTL, which is how long a crashed leader blocks the other replicas. The other timings are derived from it.
# The chart rejects a change that needs an intermediate step, and names that step. Defaults to 8s, or 15s on a Lease.
ttl: ""
# Maximum difference between clock rates.
clockMargin: 10%
# Interval at which the leader extends the lock. Defaults to ttl/4, or ttl/5 on a Lease.
renewEvery: ""
# Timeout of a request to one Redis node. Defaults to ttl/20, or ttl/5 on a Lease.
nodeTimeout: ""
# If extends fail, the leader steps down this long before its deadline. Defaults to 3s, so that its pod leaves the Service
# in time. The default is ttl/8 in mode `all`, for a wrapped app without a port, and in mode `label` with a TTL that is
# too short for 3s: see docs/reference/chart.md.
grace: ""
# Time for which a Redis node cannot vote after it restarts or is new to the lock. Defaults to ttl x (1 + clockMargin).
# On a single Redis node, the quarantine lasts 1.5 times this value.
quarantine: ""
# Connection timeout, from DNS lookup to AUTH. Defaults to 1s or ttl/4, whichever is longer.
connectTimeout: ""
# Step down after this many failed extend rounds, even before the deadline. 0 disables the limit.
maxFailedExtends: 0

## Publishing the leader

publish:
  # Publish the label `redleader.dev/role` on each pod; mode `label` turns it on. In mode `readiness`, it also makes a
  # leader hand over if its pod is not in the Service. Defaults to the value of `gated`.
  label: null
  # Publish the pod condition `redleader.dev/leader`; mode `gate` turns it on. In both gated modes, it also takes a
  # former leader out of the Service if its kubelet stalls. A namespace `admin` cannot grant its RBAC permission.
  # Defaults to the value of `gated`.
  condition: null
  # Mirror the lock to a Lease with this name, for `kubectl get lease`. If empty, no Lease is published.
  lease: ""
  # Publish Events on the pods when leadership begins or ends.
  events: false
  # Publish `controller.kubernetes.io/pod-deletion-cost`, so that a rollout or scale-down deletes standbys first and
  # causes one handover. Defaults to true if the role label is published.
  deletionCost: null

# Write the JSON of `/leader` to this file. It needs its own directory, which is shared with the app's container.
leadershipFile: ""

## Security and RBAC

serviceAccount:
  # Create a service account for the pods.
  create: true
  # The service account's name. Defaults to the release's full name, or to `default` if none is created.
  name: ""
  # Extra labels of the service account.
  labels: {}
  # Annotations of the service account.
  annotations: {}

rbac:
  # Create and bind the Roles that publishing and the hooks need.
  create: true
  # Extra rules for the pods' Role, for an app that calls the API server itself.
  rules: []

networkPolicy:
  # Allow only the replicas to reach the chart's own Redis nodes and the proxy's peer port, and only the listed clients
  # to reach the other ports.
  enabled: false
  # The clients of the app's ports and of their proxy ports, which you must choose with `networkPolicy.enabled`: a list
  # as `from` in a NetworkPolicy, `all`, or `none` if your own policies admit them.
  appFrom: null
  # Sources outside the pod that may read metrics and `/leader`, as `from` in a NetworkPolicy. Defaults to
  # `networkPolicy.appFrom`.
  from: []
  # Additional sources that may reach the chart's Redis nodes, such as apps that share them, as `from` in a
  # NetworkPolicy.
  nodesFrom: []

admissionPolicy:
  # Restrict the pods' service account to changing the role of its own pod and of a former leader. Creates
  # cluster-scoped objects, and requires Kubernetes 1.30. Defaults to true if the chart's Role lets the pods patch pods.
  # You must set it if the policy could restrict others: with `app.serviceAccountToken` or `rbac.rules`, or without
  # `serviceAccount.create`.
  enabled: null

# The pods' security context; the default complies with Pod Security `restricted`. null omits it.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
# The security context of redleader's container. Any user id works. null omits it.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
# Omit the chart's default user and group IDs, because OpenShift assigns them.
openshift: false

## The redleader container

# Resources of redleader's container. With `wrap.enabled`, those of the app apply. Requests default to 10m and 16Mi. If
# only the app has a CPU limit, this container gets one too, and its requests default to its limits. With
# `proxy.enabled`, a memory limit of `32Mi` becomes 512Mi, and requests default to 100m and 32Mi unless the app's
# resources are Guaranteed.
resources:
  requests: {}
  limits: {memory: 32Mi}
# The address that redleader listens on. `:PORT` means all IPv4 and IPv6 addresses.
listen: :9797
# Extra environment variables for redleader, as in a pod spec.
extraEnv: []
# Extra volume mounts of redleader's container.
volumeMounts: []

## Names, labels and annotations

# Overrides the name derived from the release and chart names.
fullnameOverride: ""
# Labels added to all objects and pods.
commonLabels: {}
# Annotations added to all objects and pods.
commonAnnotations: {}
# Annotations of the Deployment.
deploymentAnnotations: {}
# Extra labels of the replicas' pods.
podLabels: {}
# Annotations of the replicas' pods.
podAnnotations: {}

## Extra containers, volumes and objects

# Extra containers in the replicas' pods. With the proxy and a sidecar, one without a `preStop` hook stops after the
# handover. Without the proxy, a terminating leader keeps the lock until all of them have stopped, so each must stop at
# SIGTERM, and a helper such as a log tailer belongs in `initContainers` with `restartPolicy: Always`.
extraContainers: []
# Init containers, which run before redleader starts. One with `restartPolicy: Always` keeps running as a native sidecar,
# and stops after the lock is released.
initContainers: []
# Extra volumes of the replicas' pods.
volumes: []
# Extra fields for every pod spec, such as `schedulerName`, `runtimeClassName` or `dnsConfig`.
podSpec: {}
# Extra objects to deploy. Each item is an object or its YAML text, and its strings are evaluated as templates.
extraObjects: []

## Helm hooks

wait:
  # Run a hook after each install and upgrade that waits until a pod of the new revision leads and is Ready. Without
  # `rbac.create`, or with identities that are not pod names, it waits for any leader. An install also checks the
  # namespace's quotas first. Under Argo CD, the hook can block a revert: see docs/guides/gitops.md.
  enabled: true
  # The hook's timeout. It must be longer than a rollout, and shorter than Helm's `--timeout`.
  timeout: 4m

labelLeader:
  # Run a hook that labels the current leader before a gated release switches to mode `label`, so that the Service keeps
  # reaching it. Argo CD renders without cluster access, and therefore runs the hook on every sync. The hook is omitted
  # without `rbac.create`, and with `admissionPolicy.enabled` unless the chart creates the service account.
  enabled: true

errands:
  # Labels of the hook and `helm test` pods. The defaults disable service mesh injection, because a mesh proxy can keep
  # a Job from completing. If your Redis nodes accept only meshed clients, see Service meshes in the README.
  podLabels: {sidecar.istio.io/inject: "false"}
  # Annotations of the hook and `helm test` pods.
  podAnnotations: {linkerd.io/inject: disabled}
