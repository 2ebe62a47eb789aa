//! Budgets file descriptors, so that HTTP clients cannot exhaust the ones that the election needs.

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::stream::MAX_STREAMS;

/// The maximum number of concurrent connections on `--listen`.
pub(super) const MAX_CONNECTIONS: usize = 1024;
/// The maximum number of concurrent connections on `--control`.
const MAX_CONTROL_CONNECTIONS: usize = 64;
/// Descriptors reserved for everything else: three connections and a few files per node, the runtimes and the log.
const OTHER_FILES: usize = 256;

/// The number of descriptors needed at full load. Each stream uses a timer in addition to its connection.
pub(crate) const WANTED_FILES: u64 = (MAX_CONNECTIONS + MAX_STREAMS + MAX_CONTROL_CONNECTIONS + OTHER_FILES) as u64;

/// Raises the soft `RLIMIT_NOFILE` to `wanted`, capped at the hard limit.
///
/// # Errors
/// Fails if `setrlimit` fails, which should not happen below the hard limit.
pub(crate) fn raise_open_files(wanted: u64) -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(wanted, |maximum| wanted.min(maximum));
    if current.is_some_and(|current| current < wanted) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })?;
    }
    Ok(())
}

/// Returns the number of descriptors that the proxy may use under the current `RLIMIT_NOFILE`.
#[must_use]
pub(crate) fn spare_files() -> usize {
    file_limit().saturating_sub(WANTED_FILES as usize).max(file_limit() / 2)
}

fn file_limit() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// Returns the connection limits of `--listen` and `--control` under the current `RLIMIT_NOFILE`.
pub(super) fn connection_limits() -> (usize, usize) {
    let limit = file_limit();
    let clients = limit.saturating_sub(OTHER_FILES).max(limit / 4);
    let control = (clients / 4).clamp(2, MAX_CONTROL_CONNECTIONS);
    let public = clients.saturating_sub(control);
    let timers = MAX_STREAMS.min(public / 2);
    ((public - timers).clamp(2, MAX_CONNECTIONS), control)
}
