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
    /// The app's container, if the pod has several.
    #[arg(long, value_name = "NAME")]
    pub container: Option<String>,
    /// Number of replicas (default: 2, or 0 if the original has 0).
    #[arg(long, value_name = "COUNT", allow_hyphen_values = true)]
    pub replicas: Option<String>,
    /// Protocol of one of the app's ports, instead of the inferred one: http:PORT or tcp:PORT. May be repeated.
    #[arg(long, value_name = "PROTOCOL:PORT")]
    pub port: Vec<String>,
    /// A setting of the wrapper, such as REDLEADER_TTL=30s. May be repeated.
    ///
    /// The container's own REDLEADER_ environment variables count too, so take passwords from a Secret there. With
    /// REDLEADER_REDIS, the lock is on Redis nodes instead of a Lease.
    #[arg(long, value_name = "NAME=VALUE")]
    pub env: Vec<String>,
    /// Access mode of the claims that are not in the input: ReadWriteOnce, ReadWriteMany or ReadOnlyMany.
    #[arg(long, value_name = "MODE")]
    pub access_mode: Option<String>,
    /// Accept that this other container runs on standbys, although it has a probe or can write to a shared volume. May
    /// be repeated.
    #[arg(long, value_name = "CONTAINER")]
    pub allow_on_standbys: Vec<String>,
    /// The image's entrypoint, if the container has no `command`. The container's `args` follow it.
    #[arg(last = true, value_name = "CMD")]
    pub command: Vec<String>,
}
