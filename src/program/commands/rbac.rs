//! Waits for the RBAC permissions that a subcommand requires.

use std::time::Duration;

use crate::clock;
use crate::program::output::log;
use crate::util::backoff::sleep;

/// The maximum wait for a missing permission. A new Role takes a moment to reach all API servers.
const LIMIT: Duration = Duration::from_secs(5);
/// The polling interval.
const PERIOD: Duration = Duration::from_millis(500);

/// Prints the missing permissions immediately, if any. Returns an error message if they are still missing after
/// [`LIMIT`].
pub(super) async fn still_missing(missing: impl AsyncFn() -> Option<String>) -> Option<String> {
    let first = missing().await?;
    log::print(first);
    let deadline = clock::now() + LIMIT;
    while clock::now() < deadline {
        sleep(PERIOD).await;
        missing().await?;
    }
    Some(format!("gave up: these RBAC permissions are still missing after {} s", LIMIT.as_secs()))
}
