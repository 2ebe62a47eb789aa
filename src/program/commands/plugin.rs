//! Lets a command that asks the API server only once wait for the kubeconfig's credential plugin.

use std::io;
use std::time::Duration;

use crate::api_server::{Cluster, ConnectError, FirstCredential, KubeconfigError};
use crate::program::output::log;

/// The time after which the wait is announced.
const QUIET_FOR: Duration = Duration::from_secs(2);
/// A limit that the plugin's own timeout always precedes.
const NO_LIMIT: Duration = Duration::from_hours(1);

/// Waits for the first credential, for at most `limit`.
///
/// # Errors
/// Fails with a [`ConnectError`] if the cluster's settings are unusable, or if the plugin fails or takes longer.
pub(super) async fn wait(cluster: &Cluster, limit: Option<Duration>) -> io::Result<()> {
    let limit = limit.unwrap_or(NO_LIMIT);
    let mut state = cluster.first_credential(limit.min(QUIET_FOR)).await.map_err(io::Error::other)?;
    if let FirstCredential::Pending(reason) = &state
        && limit > QUIET_FOR
    {
        log::print(format_args!("waiting: {reason}"));
        state = cluster.first_credential(limit - QUIET_FOR).await.map_err(io::Error::other)?;
    }
    match state {
        FirstCredential::Ready { warning } => {
            warning.iter().for_each(|warning| log::print(format_args!("warning: {warning}")));
            Ok(())
        }
        FirstCredential::Pending(reason) => {
            Err(io::Error::other(ConnectError::from(KubeconfigError::SlowPlugin(reason))))
        }
    }
}
