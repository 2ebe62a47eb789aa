//! Groups of flags that several subcommands share.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

/// The environment variables that manifests conventionally set to the pod's name, namespace and UID.
pub(super) const POD_VARIABLES: [&str; 3] = ["POD_NAME", "POD_NAMESPACE", "POD_UID"];
/// The password for URLs that have none. This is the only setting without a flag.
pub(super) const PASSWORD_VARIABLE: &str = "REDLEADER_REDIS_PASSWORD";
/// The control address of the replica that started this process or one of its ancestors.
pub(crate) const OWN_CONTROL_VARIABLE: &str = "REDLEADER_OWN_CONTROL";

/// The lock, its backend and its timing.
#[derive(Args)]
#[command(next_help_heading = "Lock")]
pub struct TargetArgs {
    /// Name of the lock, which is also its Redis key (required).
    ///
    /// The name must be 1 to 512 bytes long and must not contain control characters.
    #[arg(long, value_name = "NAME", env = "REDLEADER_LOCK", hide_env_values = true)]
    pub lock: Option<String>,
    /// Use the lock `redleader:NAMESPACE/NAME` unless `--lock` is set, where NAMESPACE is that of POD_NAMESPACE.
    ///
    /// A copy of the manifests in another namespace then has a lock of its own.
    #[arg(long, value_name = "NAME", env = "REDLEADER_APP_NAME", hide_env_values = true)]
    pub app_name: Option<String>,
    /// The namespace for `app_name`.
    #[arg(skip)]
    pub pod_namespace: Option<String>,
    /// Use this Kubernetes Lease as the lock, instead of `--lock` and `--redis`.
    ///
    /// With a Lease, `--ttl` defaults to 15s, and `--renew-every` and `--node-timeout` default to ttl/5. See
    /// docs/guides/lease-backend.md.
    #[arg(long, value_name = "[NAMESPACE/]NAME", env = "REDLEADER_LEASE", hide_env_values = true)]
    pub lease: Option<String>,
    /// The Redis nodes.
    #[command(flatten)]
    pub redis: RedisArgs,
    /// The election's timing.
    #[command(flatten)]
    pub timing: TimingArgs,
    /// The connection to the API server.
    #[command(flatten)]
    pub api: ApiArgs,
}

/// The Redis nodes and their credentials.
#[derive(Args)]
#[command(next_help_heading = "Redis nodes")]
pub struct RedisArgs {
    /// Comma-separated URLs of the Redis nodes (required, unless `--redis-file` is set).
    ///
    /// The supported schemes are redis://, rediss:// (TLS) and unix://, with valkey:// and valkeys:// as aliases.
    /// Encode a comma inside a URL as %2C. The flag can be repeated, for at most 15 Redis nodes.
    ///
    /// Passwords are rejected on the command line, because other processes can read it. Use the environment,
    /// `--redis-file` or `--redis-password-file` instead.
    #[arg(long, value_name = "URL[,URL]", env = "REDLEADER_REDIS", hide_env_values = true)]
    pub redis: Vec<String>,
    /// Read additional Redis URLs from a file, one per line. Blank lines and # comments are ignored.
    #[arg(long, value_name = "PATH", env = "REDLEADER_REDIS_FILE", hide_env_values = true)]
    pub redis_file: Option<String>,
    /// Username for URLs that do not include one.
    #[arg(long, value_name = "USER", env = "REDLEADER_REDIS_USERNAME", hide_env_values = true)]
    pub redis_username: Option<String>,
    /// Read the password for URLs that do not include one from a file.
    ///
    /// The file is read again for each new connection. To pass the password directly, set the environment variable
    /// REDLEADER_REDIS_PASSWORD, which has no corresponding flag.
    #[arg(long, value_name = "PATH", env = "REDLEADER_REDIS_PASSWORD_FILE", hide_env_values = true)]
    pub redis_password_file: Option<String>,
    /// PEM file with the CA certificates for rediss:// (default: the system's).
    #[arg(long, value_name = "PATH", env = "REDLEADER_REDIS_CA_FILE", hide_env_values = true)]
    pub redis_ca_file: Option<String>,
    /// PEM file with the client certificate for rediss://. Needs `--redis-key-file`.
    #[arg(long, value_name = "PATH", env = "REDLEADER_REDIS_CERT_FILE", hide_env_values = true)]
    pub redis_cert_file: Option<String>,
    /// PEM file with the private key for `--redis-cert-file`.
    #[arg(long, value_name = "PATH", env = "REDLEADER_REDIS_KEY_FILE", hide_env_values = true)]
    pub redis_key_file: Option<String>,
    /// Count the votes of managed Redis servers on which a failover cannot be detected.
    ///
    /// If a server's INFO output has no master_replid, one of its Redis replicas can be promoted unnoticed, and there
    /// can be two leaders until the old lock expires. By default, such a server does not count toward the quorum. See
    /// docs/guides/single-redis.md.
    #[arg(long, value_name = "on|off", env = "REDLEADER_ALLOW_UNSEEN_FAILOVER", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub allow_unseen_failover: String,
    /// Campaign even if the only Redis node has Redis replicas.
    ///
    /// If a failover leaves the old primary reachable, as in a network partition, there can be two leaders. By default,
    /// a replica that finds Redis replicas at its start does not campaign until they are gone. See
    /// docs/guides/single-redis.md.
    #[arg(long, value_name = "on|off", env = "REDLEADER_ALLOW_REPLICATED_NODE", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub allow_replicated_node: String,
    /// The value of REDLEADER_REDIS_PASSWORD.
    #[arg(skip)]
    pub password: Option<OsString>,
    /// True if `--redis` was set on the command line, where URLs must not contain a password.
    #[arg(skip)]
    pub redis_is_on_argv: bool,
}

/// The election's timing.
#[derive(Args)]
#[command(next_help_heading = "Timing (use the same values for all replicas of a lock)")]
pub struct TimingArgs {
    /// Time after which the lock expires unless it is extended, from 100ms to 24h.
    ///
    /// After a leader crashes, failover can take this long.
    #[arg(long, value_name = "DURATION", default_value = "8s")]
    #[arg(env = "REDLEADER_TTL", hide_env_values = true, allow_hyphen_values = true)]
    pub ttl: String,
    /// Maximum clock drift to tolerate between any two hosts, above 0% and at most 50%.
    #[arg(long, value_name = "PERCENT", default_value = "10%")]
    #[arg(env = "REDLEADER_CLOCK_MARGIN", hide_env_values = true, allow_hyphen_values = true)]
    pub clock_margin: String,
    /// Interval at which the leader extends the lock on every node (default: ttl/4).
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_RENEW_EVERY", hide_env_values = true, allow_hyphen_values = true)]
    pub renew_every: Option<String>,
    /// Timeout for each request to a Redis node (default: ttl/20).
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_NODE_TIMEOUT", hide_env_values = true, allow_hyphen_values = true)]
    pub node_timeout: Option<String>,
    /// If extends keep failing, stop the work this long before the leader's deadline (default: ttl/8).
    ///
    /// The deadline precedes the lock's expiry by the clock margin.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_GRACE", hide_env_values = true, allow_hyphen_values = true)]
    pub grace: Option<String>,
    /// Time for which a Redis node cannot vote after a restart, or after its first use for this lock (default: ttl x (1
    /// + clock margin)).
    ///
    /// On a single Redis node, the quarantine lasts 1.5 times this value.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_QUARANTINE", hide_env_values = true, allow_hyphen_values = true)]
    pub quarantine: Option<String>,
    /// Timeout for connecting to a Redis node, from DNS resolution to AUTH (default: 1s or ttl/4, the longer).
    ///
    /// If it is set, it also limits the wait of `status` and `doctor` for a kubeconfig's credential plugin.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_CONNECT_TIMEOUT", hide_env_values = true, allow_hyphen_values = true)]
    pub connect_timeout: Option<String>,
    /// Step down after this many consecutive failed extends, even if the lock is still valid; 0 disables the limit.
    #[arg(long, value_name = "N", default_value = "0")]
    #[arg(env = "REDLEADER_MAX_FAILED_EXTENDS", hide_env_values = true, allow_hyphen_values = true)]
    pub max_failed_extends: String,
    /// Time between a voluntary step-down and the release of the lock.
    ///
    /// In this time, a Service or load balancer can stop routing to the former leader, before another replica leads.
    ///
    /// A leader that is stopped after `drain` instead releases the lock at once, and delays its exit by this time.
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    #[arg(env = "REDLEADER_HANDOVER_DELAY", hide_env_values = true, allow_hyphen_values = true)]
    pub handover_delay: String,
    /// Maximum time for CMD, a hook or a promise to end during a voluntary step-down.
    ///
    /// It gives a sidecar's app no more time. Its jobs have `--finish-timeout`, and its requests have
    /// `--proxy-drain-timeout`.
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    #[arg(env = "REDLEADER_STOP_TIMEOUT", hide_env_values = true, allow_hyphen_values = true)]
    pub stop_timeout: String,
    /// True if `--ttl` was set neither as a flag nor in the environment.
    #[arg(skip)]
    pub is_ttl_default: bool,
}

/// The replica's identity.
#[derive(Args)]
#[command(next_help_heading = "Identity")]
pub struct IdentityArgs {
    /// Name of this replica in logs and reports, using letters, digits, `.`, `_` and `-` (default: the pod's name, else
    /// HOST-PID).
    #[arg(long, value_name = "ID", env = "REDLEADER_IDENTITY", hide_env_values = true)]
    pub identity: Option<String>,
}

/// The replica's priority.
#[derive(Args)]
#[command(next_help_heading = "Leader priority")]
pub struct PriorityArgs {
    /// Priority of this replica in elections: high, medium or low (default: high).
    ///
    /// Replicas with a lower priority wait briefly before they try to acquire a free lock. A running leader is never
    /// preempted.
    #[arg(long, value_name = "PRIORITY", env = "REDLEADER_PRIORITY", hide_env_values = true)]
    pub priority: Option<String>,
    /// Derive the priority from a list of up to 16 zones, most preferred first. Conflicts with `--priority`.
    #[arg(long, value_name = "ZONE[,ZONE]", env = "REDLEADER_PREFER_ZONE", hide_env_values = true)]
    pub prefer_zone: Option<String>,
    /// The zone that this replica runs in. Used with `--prefer-zone`, and shown by `redleader replicas`.
    #[arg(long, value_name = "ZONE", env = "REDLEADER_ZONE", hide_env_values = true)]
    pub zone: Option<String>,
}

/// The replica's pod.
#[derive(Args)]
#[command(next_help_heading = "Kubernetes")]
pub struct PodArgs {
    /// Name of this pod (default: POD_NAME).
    #[arg(long, value_name = "NAME", env = "REDLEADER_POD_NAME", hide_env_values = true)]
    pub pod_name: Option<String>,
    /// Namespace of this pod (default: POD_NAMESPACE).
    #[arg(long, value_name = "NAME", env = "REDLEADER_POD_NAMESPACE", hide_env_values = true)]
    pub pod_namespace: Option<String>,
    /// UID of this pod (default: POD_UID).
    #[arg(long, value_name = "UID", env = "REDLEADER_POD_UID", hide_env_values = true)]
    pub pod_uid: Option<String>,
}

/// The app's health check and the leadership file.
#[derive(Args)]
#[command(next_help_heading = "App health")]
pub struct AppArgs {
    /// Campaign only while this health check passes: an http:// URL, file:PATH or exec:COMMAND.
    ///
    /// The check passes if the URL returns a 2xx status, the file exists, or the command exits with 0. The command runs
    /// without a shell, and does not inherit the REDLEADER_* environment variables.
    ///
    /// If the app runs only on the leader, it cannot be checked before the election. Check its dependencies instead.
    #[arg(long, value_name = "CHECK", env = "REDLEADER_APP_READY", hide_env_values = true)]
    pub app_ready: Option<String>,
    /// In a sidecar, let other replicas lead first while the app is not running: on, off, or the app's ports.
    ///
    /// Detection is based on open ports. With `--kube-label` or `--kube-condition`, it also uses the status of the
    /// pod's containers.
    ///
    /// With `--proxy`, a leader steps down if its app refuses connections, even if you omit this flag. To prevent that,
    /// set the flag to off explicitly.
    #[arg(long, value_name = "on|off|PORTS", default_value = "off")]
    #[arg(env = "REDLEADER_APP_DETECT", hide_env_values = true)]
    pub app_detect: String,
    /// The app's readiness probe as JSON, which `--app-detect` runs if it cannot read the pod's status.
    ///
    /// It must be an httpGet or tcpSocket probe, such as {"httpGet":{"port":8080,"path":"/ready"},"periodSeconds":2}.
    /// While it fails, other replicas go first, unless `--app-ready` decides that. On Redis nodes, a leader that has led
    /// for `--app-grace` then hands over to a ready standby. See docs/reference/checks.md.
    #[arg(long, value_name = "PROBE", env = "REDLEADER_APP_READINESS_PROBE", hide_env_values = true)]
    pub app_readiness_probe: Option<String>,
    /// The app's startup probe as JSON, which has to pass before `--app-readiness-probe` after each start of the app.
    #[arg(long, value_name = "PROBE", env = "REDLEADER_APP_STARTUP_PROBE", hide_env_values = true)]
    pub app_startup_probe: Option<String>,
    /// The replica's revision, such as its pod-template-hash, with which the leader hands over during a rollout.
    ///
    /// After 30s with a ready app, the leader hands over if a standby of another revision is ready, and none of its
    /// own is. It needs Redis nodes and `--app-detect`. See docs/guides/modes.md.
    #[arg(long, value_name = "NAME", env = "REDLEADER_REVISION", hide_env_values = true)]
    pub revision: Option<String>,
    /// Interval between health checks, which is also the timeout of each check.
    #[arg(long, value_name = "DURATION", default_value = "1s")]
    #[arg(env = "REDLEADER_APP_READY_EVERY", hide_env_values = true, allow_hyphen_values = true)]
    pub app_ready_every: String,
    /// Step down after this many consecutive failed health checks.
    #[arg(long, value_name = "N", default_value = "3")]
    #[arg(env = "REDLEADER_APP_READY_FAILURES", hide_env_values = true, allow_hyphen_values = true)]
    pub app_ready_failures: String,
    /// Allow a replica with an unhealthy app to lead after this long without a leader; at least the TTL.
    ///
    /// A leader whose app is still unhealthy steps down after the same time, so that a replica whose app has recovered
    /// can take over.
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    #[arg(env = "REDLEADER_APP_GRACE", hide_env_values = true, allow_hyphen_values = true)]
    pub app_grace: String,
    /// Stop CMD and step down if this check keeps failing. It has the forms of `--proxy-startup-check`.
    ///
    /// A plain check runs every 10s with a timeout of 1s, and may fail twice in a row. For other times, write a
    /// Kubernetes Probe as JSON, such as {"httpGet":{"port":8080,"path":"/healthz"},"periodSeconds":2}. See
    /// docs/reference/checks.md.
    #[arg(long, value_name = "CHECK", env = "REDLEADER_LIVENESS_CHECK", hide_env_values = true)]
    pub liveness_check: Option<String>,
    /// After each start of CMD, hold requests until this check has passed. It has the forms of
    /// `--proxy-startup-check`.
    ///
    /// It never stops CMD, and does not delay the liveness check. Once it has passed, it is not run again until CMD
    /// restarts or reopens its ports. Without `--proxy`, only the log and the commands report its result.
    #[arg(long, value_name = "CHECK", env = "REDLEADER_READINESS_CHECK", hide_env_values = true)]
    pub readiness_check: Option<String>,
    /// Write the JSON response of /leader to this file.
    ///
    /// The file is replaced atomically on every change and every extend, and is removed on exit. A crash leaves it
    /// behind, so readers must compare validUntilBootMs with CLOCK_BOOTTIME. The leader keeps the lock until that time,
    /// so a handover takes up to 0.9 x ttl.
    #[arg(long, value_name = "PATH", env = "REDLEADER_LEADERSHIP_FILE", hide_env_values = true)]
    pub leadership_file: Option<String>,
    /// Maximum time for which a planned handover waits for the app's tasks to finish their jobs (default: 30s).
    ///
    /// It applies to `resign`, `drain --handover`, a rollout and SIGTERM, and to tasks that ask /leader with
    /// `finish=true`. The replica leads and serves meanwhile. 0s does not wait. CMD has `--stop-timeout` instead.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_FINISH_TIMEOUT", hide_env_values = true, allow_hyphen_values = true)]
    pub finish_timeout: Option<String>,
    /// Limit for the two extra waits of a planned handover together (default: no limit).
    ///
    /// The first wait is for the app's jobs. The second is for requests that may write, beyond the drain timeout, and
    /// gets what the first has left. Set it if the termination grace period does not cover both in full.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_HANDOVER_BUDGET", hide_env_values = true, allow_hyphen_values = true)]
    pub handover_budget: Option<String>,
    /// True if `--app-detect` was set neither as a flag nor in the environment.
    #[arg(skip)]
    pub is_detect_default: bool,
}

/// The state to publish in Kubernetes.
#[derive(Args)]
#[command(next_help_heading = "Kubernetes")]
pub struct KubernetesArgs {
    /// Set the label redleader.dev/role (leader or standby) and the annotation redleader.dev/token on the pod.
    ///
    /// This flag and the following ones need `--pod-name`, `--pod-namespace`, `--pod-uid` and RBAC permissions. See
    /// docs/reference/kubernetes-objects.md.
    #[arg(long, value_name = "on|off", env = "REDLEADER_KUBE_LABEL", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub kube_label: String,
    /// Set the pod condition redleader.dev/leader, for use in readinessGates, and mark a gated former leader unready.
    #[arg(long, value_name = "on|off", env = "REDLEADER_KUBE_CONDITION", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub kube_condition: String,
    /// Record an Event on the pod when leadership begins or ends.
    #[arg(long, value_name = "on|off", env = "REDLEADER_KUBE_EVENTS", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub kube_events: String,
    /// Set the pod deletion cost of the leader to 1000, so that a ReplicaSet deletes it last when scaling down.
    #[arg(long, value_name = "on|off", env = "REDLEADER_KUBE_DELETION_COST", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub kube_deletion_cost: String,
    /// In a handover, skip --handover-delay and pass /readyz?stayReady until the successor's pod is Ready.
    ///
    /// This applies only while no Service bypasses the proxy. It needs `--proxy` and `--kube-label`, and works only in a
    /// sidecar on Redis nodes.
    #[arg(long, value_name = "on|off", env = "REDLEADER_KUBE_STAY_READY", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub kube_stay_ready: String,
    /// Mirror the lock in a Lease with this name, creating the Lease if needed.
    #[arg(long, value_name = "NAME", env = "REDLEADER_KUBE_LEASE", hide_env_values = true)]
    pub kube_lease: Option<String>,
    /// Selector of the leader's Service, such as app=web. A leader whose pod is not in that Service hands over.
    ///
    /// A pod is in the Service if it has these labels, is Ready and is not deleted. See
    /// docs/guides/automatic-handovers.md.
    #[arg(long, value_name = "LABELS", env = "REDLEADER_KUBE_SERVICE_SELECTOR", hide_env_values = true)]
    pub kube_service_selector: Option<String>,
}

/// The connection to the API server.
#[derive(Args)]
#[command(next_help_heading = "Kubernetes")]
pub struct ApiArgs {
    /// Kubeconfig file for the Kubernetes API (default: the pod's service account, else KUBECONFIG or ~/.kube/config).
    #[arg(long, value_name = "PATH", env = "REDLEADER_KUBECONFIG", hide_env_values = true)]
    pub kubeconfig: Option<String>,
    /// Context of the kubeconfig (default: its current context).
    #[arg(long, value_name = "NAME", env = "REDLEADER_CONTEXT", hide_env_values = true)]
    pub context: Option<String>,
    /// HTTP proxy for the Kubernetes API, without credentials.
    ///
    /// HTTPS_PROXY and NO_PROXY apply only with a kubeconfig.
    #[arg(long, value_name = "URL", env = "REDLEADER_KUBE_PROXY", hide_env_values = true)]
    pub kube_proxy: Option<String>,
    /// True if the settings are meant for a pod, so that this host's kubeconfig does not apply.
    #[arg(skip)]
    pub is_for_pod: bool,
}

/// The listen addresses of a replica.
#[derive(Args)]
#[command(next_help_heading = "Endpoints")]
pub struct EndpointArgs {
    /// Address for the probes, /leader and /metrics: :PORT (all IPv4 and IPv6 addresses), ADDRESS:PORT or off.
    #[arg(long, value_name = "ADDRESS", default_value = ":9797")]
    #[arg(env = "REDLEADER_LISTEN", hide_env_values = true)]
    pub listen: String,
    /// Control address for `resign` and `drain`: @NAME (abstract Unix socket), unix:PATH, 127.0.0.1:PORT or off
    /// (default: @redleader-PORT, the port of --listen).
    #[arg(long, value_name = "ADDRESS", env = "REDLEADER_CONTROL", hide_env_values = true)]
    pub control: Option<String>,
    /// True if `--listen` was set neither as a flag nor in the environment.
    #[arg(skip)]
    pub is_listen_default: bool,
}

/// The proxy in front of the app.
#[derive(Args)]
#[command(next_help_heading = "Proxy")]
pub struct ProxyArgs {
    /// Pass requests on a proxy port to the leader's app, as in http:9080=8080 or tcp:9432=5432.
    ///
    /// Repeat the flag, or use commas, for more ports. The proxy listens on all addresses, unless an IP is given.
    /// The app must listen on all addresses, or on the IP of `--peer-address`.
    ///
    /// The proxy connects from that IP, and if possible to another local address, so that remote clients do not look
    /// local to the app. An IP before the app's port is used as written. See docs/guides/proxy.md.
    #[arg(long, value_name = "PROTOCOL:[IP:]PORT=[IP:]PORT", env = "REDLEADER_PROXY", hide_env_values = true)]
    pub proxy: Vec<String>,
    /// Address at which other replicas reach this replica's proxy. Required with `--proxy`; the default port is 9798.
    ///
    /// Brackets are accepted around an IPv4 address too, as in `[$(POD_IP)]:9798`.
    #[arg(long, value_name = "IP[:PORT]", env = "REDLEADER_PEER_ADDRESS", hide_env_values = true)]
    pub peer_address: Option<String>,
    /// Maximum number of connections that the proxy accepts on all its ports together, and that it opens.
    #[arg(long, value_name = "N", default_value = "10000")]
    #[arg(env = "REDLEADER_PROXY_MAX_CONNECTIONS", hide_env_values = true, allow_hyphen_values = true)]
    pub proxy_max_connections: String,
    /// Maximum time for which a step-down waits for requests in flight (default: the stop timeout).
    ///
    /// All other clients wait meanwhile. CMD then gets its stop signal and its whole `--stop-timeout`, in which open
    /// requests continue. Without CMD, they are cut. Unless this flag is set, a planned handover without CMD or hooks
    /// gives a request that may write, such as a POST, at least 30s.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_PROXY_DRAIN_TIMEOUT", hide_env_values = true, allow_hyphen_values = true)]
    pub proxy_drain_timeout: Option<String>,
    /// Hold requests until this check passes: a /PATH on the first app port, an http:// URL, file:PATH, exec:COMMAND,
    /// or a Kubernetes Probe as JSON.
    ///
    /// The leader runs the check after its election and after each restart of the app, and steps down if it has not
    /// passed within `--app-grace` or the probe's own time. Unlike `--app-ready`, it is no condition for campaigning.
    /// With CMD, it also works without `--proxy`.
    #[arg(long, value_name = "CHECK", env = "REDLEADER_PROXY_STARTUP_CHECK", hide_env_values = true)]
    pub proxy_startup_check: Option<String>,
    /// Handling of an X-Forwarded-For header that a request already has: append or keep.
    ///
    /// append: add the client's address to it.
    ///
    /// keep: leave it unchanged, so that the app sees no further hop behind an ingress controller. Any client that can
    /// reach a proxy port can then forge its address.
    #[arg(long, value_name = "POLICY", default_value = "append")]
    #[arg(env = "REDLEADER_PROXY_FORWARDED_FOR", hide_env_values = true)]
    pub proxy_forwarded_for: String,
    /// Time that Services and load balancers need to stop sending connections to a draining replica.
    ///
    /// `drain --handover` and /drained wait this long. Without `--kube-label`, the proxy also keeps its ports open for
    /// this long after a drain or a shutdown has begun.
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    #[arg(env = "REDLEADER_ROUTING_DELAY", hide_env_values = true, allow_hyphen_values = true)]
    pub routing_delay: String,
}

/// The child process and the hooks.
#[derive(Args)]
#[command(next_help_heading = "Child process")]
pub struct WorkArgs {
    /// The command and arguments to run while this replica leads. No shell is used.
    #[arg(last = true, value_name = "CMD", num_args = 0..)]
    pub command: Vec<OsString>,
    /// Action to take when CMD exits: exit, restart or release.
    ///
    /// exit: release the lock and exit with CMD's exit code.
    ///
    /// restart: keep the lock and restart CMD with exponential backoff, from 1s up to 1m. If CMD keeps failing, fall
    /// back to release.
    ///
    /// release: release the lock and campaign again after the same backoff.
    #[arg(long, value_name = "POLICY", default_value = "exit", env = "REDLEADER_ON_EXIT", hide_env_values = true)]
    pub on_exit: String,
    /// Hand over and exit when CMD exits or fails a check, so that the kubelet starts a fresh container.
    ///
    /// This overrides `--on-exit`. The exit code is that of CMD, or 1 if that is 0 or a check has failed. After
    /// `resign` or a lost lock, the replica stays.
    #[arg(long, value_name = "on|off", env = "REDLEADER_EXIT_ON_FAILURE", hide_env_values = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on", default_value = "off")]
    pub exit_on_failure: String,
    /// Action to take when leadership is lost: stop, signal=SIG or exit.
    ///
    /// stop: stop CMD and campaign again.
    ///
    /// signal=SIG: like stop, but send SIG instead of the stop signal.
    ///
    /// exit: stop CMD and exit with code 75.
    #[arg(long, value_name = "POLICY", default_value = "stop", env = "REDLEADER_ON_LOST", hide_env_values = true)]
    pub on_lost: String,
    /// Exit without running CMD if another replica still holds the lock after this long; 0s does not wait.
    ///
    /// Without a quorum, as while a credential plugin hangs, the exit code is 75 after the longest of this time,
    /// `--keep-for` and five quarantines (by default 44s, or 83s with `--lease`), or four on a single Redis node (53s).
    ///
    /// With this flag, only warnings and errors are logged, unless stderr is a terminal or `--log-level` or
    /// `--log-format` is set.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_WAIT_AT_MOST", hide_env_values = true, allow_hyphen_values = true)]
    pub wait_at_most: Option<String>,
    /// Exit code to use when `--wait-at-most` expires, from 0 to 255 (default: 0).
    #[arg(long, value_name = "CODE", env = "REDLEADER_IF_HELD", hide_env_values = true, allow_hyphen_values = true)]
    pub if_held: Option<String>,
    /// Keep the lock for at least this long after CMD starts, so that a replica that starts late does not run CMD
    /// again; at most 31 days.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_KEEP_FOR", hide_env_values = true, allow_hyphen_values = true)]
    pub keep_for: Option<String>,
    /// The results of CMD to which `--keep-for` applies: success or any.
    ///
    /// With success, the lock is kept only if CMD exits with 0, so that another replica can retry after a failure.
    #[arg(
        long,
        value_name = "RESULT",
        default_value = "success",
        env = "REDLEADER_KEEP_AFTER",
        hide_env_values = true
    )]
    pub keep_after: String,
    /// Signal that stops CMD and its descendants. SIGKILL follows before the deadline.
    ///
    /// Sending this signal to redleader also stops a standby. With `--proxy`, it acts like SIGTERM on the leader too,
    /// and reaches CMD after the drain.
    #[arg(long, value_name = "SIGNAL", default_value = "TERM", env = "REDLEADER_STOP_SIGNAL", hide_env_values = true)]
    pub stop_signal: String,
    /// Processes that receive the stop signal: auto, all or program.
    ///
    /// auto: CMD, and each process whose parent has exited or ignores the signal. All others get it in the last fifth
    /// of `--stop-timeout`, at most 5s before SIGKILL, or at once if the lock is lost.
    ///
    /// all: CMD and all of its descendants at once.
    ///
    /// program: CMD first, as under the kubelet, and its descendants after CMD has exited.
    #[arg(long, value_name = "TARGET", default_value = "auto", env = "REDLEADER_STOP_TARGET", hide_env_values = true)]
    pub stop_target: String,
    /// Shorter stop timeout for a CMD that has failed (default: the stop timeout).
    ///
    /// It applies after a failed startup or liveness check, unless the probe has a `terminationGracePeriodSeconds`. It
    /// also applies to a CMD that has closed its proxied ports, and to the processes that outlive CMD.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_FAILURE_STOP_TIMEOUT", hide_env_values = true, allow_hyphen_values = true)]
    pub failure_stop_timeout: Option<String>,
    /// Hook to run after this replica is elected and before CMD starts. If the hook fails, the replica steps down.
    ///
    /// The value is split into arguments with shell quoting rules, but is not run in a shell.
    #[arg(long, value_name = "COMMAND", env = "REDLEADER_ON_ELECTED", hide_env_values = true)]
    pub on_elected: Option<String>,
    /// Hook to run after CMD has stopped and before the lock is released.
    #[arg(long, value_name = "COMMAND", env = "REDLEADER_ON_STEPPED_DOWN", hide_env_values = true)]
    pub on_stepped_down: Option<String>,
    /// Timeout for each of the `--on-elected` and `--on-stepped-down` hooks (default: grace/2).
    ///
    /// With CMD and without this flag, `--on-elected` may take as long as `--app-grace`.
    #[arg(long, value_name = "DURATION")]
    #[arg(env = "REDLEADER_HOOK_TIMEOUT", hide_env_values = true, allow_hyphen_values = true)]
    pub hook_timeout: Option<String>,
    /// The value of PATH, for resolving commands.
    #[arg(skip)]
    pub search_path: Option<OsString>,
    /// The working directory.
    #[arg(skip)]
    pub directory: Option<PathBuf>,
}

/// The log settings.
#[derive(Args)]
#[command(next_help_heading = "Logging")]
pub struct LogArgs {
    /// Log level: error, warn, info, debug or trace.
    #[arg(long, value_name = "LEVEL", default_value = "info", env = "REDLEADER_LOG_LEVEL", hide_env_values = true)]
    pub log_level: String,
    /// Log format: text, json or auto (text if stderr is a terminal, otherwise json).
    #[arg(long, value_name = "FORMAT", default_value = "auto", env = "REDLEADER_LOG_FORMAT", hide_env_values = true)]
    pub log_format: String,
}

/// The output format of a command.
#[derive(Args)]
#[command(next_help_heading = "Output")]
pub struct OutputArgs {
    /// Output format: text or json.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: String,
}
