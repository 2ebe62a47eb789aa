//! The arguments of `inject`.

use clap::Args;

/// Arguments of `inject`.
#[derive(Args)]
pub struct InjectArgs {
    /// The redleader image, from which an init container copies the binary (required).
    #[arg(long, value_name = "IMAGE")]
    pub image: String,
    /// The Deployment or StatefulSet to change, if the input has several: NAME or KIND/NAME.
    #[arg(long, value_name = "NAME")]
    pub workload: Option<String>,
    /// The app's container, if the pod has several and no kubectl.kubernetes.io/default-container annotation.
    #[arg(long, value_name = "NAME")]
    pub container: Option<String>,
    /// Kind of the added workload: deployment or statefulset.
    ///
    /// Use statefulset if the replicas share a Kubernetes node, as with a ReadWriteOnce claim: it shortens a drain by
    /// up to five minutes. After a change, delete the added workload of the other kind.
    #[arg(long, value_name = "KIND", default_value = "deployment")]
    pub kind: String,
    /// The Secret whose key `password` has the password of the Redis nodes. Needs --env REDLEADER_REDIS=URLS.
    ///
    /// On Redis nodes, the app keeps running during an API server outage. Before you add or remove this flag, stop all
    /// replicas and delete the added workload.
    #[arg(long, value_name = "NAME")]
    pub redis_secret: Option<String>,
    /// Number of replicas (default: 2, or 0 if the original has 0).
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    pub replicas: Option<String>,
    /// Protocol of one of the app's ports: http:PORT or tcp:PORT. May be repeated.
    ///
    /// Required for each port that the manifests do not show to be plain HTTP/1.1. On a tcp port, the app sees its own
    /// pod as every client.
    #[arg(long, value_name = "PROTOCOL:PORT")]
    pub port: Vec<String>,
    /// Set this to pod, and the proxy connects to the pod's IP instead of another local address.
    ///
    /// Use it for an app that rejects loopback connections or has virtual hosts by IP. A rule such as Apache's
    /// `Require local` then admits every client.
    #[arg(long, value_name = "ADDRESS")]
    pub app_address: Option<String>,
    /// A setting of the wrapper, such as REDLEADER_TTL=30s. May be repeated.
    ///
    /// The container's own REDLEADER_ environment variables count too. With REDLEADER_REDIS, the lock is on Redis
    /// nodes instead of a Lease: stop all replicas before you add or remove it, or two instances run at once.
    #[arg(long, value_name = "NAME=VALUE")]
    pub env: Vec<String>,
    /// Access mode of the claims that are not in the input: ReadWriteOnce, ReadWriteMany or ReadOnlyMany.
    #[arg(long, value_name = "MODE")]
    pub access_mode: Option<String>,
    /// Accept that this other container or init container runs on standbys too. Each one needs it. May be repeated.
    #[arg(long, value_name = "CONTAINER")]
    pub allow_on_standbys: Vec<String>,
    /// The image's entrypoint, if the container has no `command`. The container's `args` follow it.
    #[arg(last = true, value_name = "CMD")]
    pub command: Vec<String>,
}
