//! The test process's limit of open files.

use std::sync::Once;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// More than any test needs. The hard limit can be a billion, and some servers size their tables by the soft limit.
const WANTED: u64 = 65_536;

/// Raises the soft limit. The usual 1,024 are too few, because tests share one process, and some open more sockets.
///
/// The standard harness has no set-up hook, so claiming a port and starting a process call this.
pub(crate) fn raise_limit() {
    static RAISED: Once = Once::new();
    RAISED.call_once(|| {
        let limit = getrlimit(Resource::Nofile);
        let allowed = limit.maximum.map_or(WANTED, |hard| hard.min(WANTED));
        if limit.current.is_some_and(|soft| soft < allowed) {
            let raised = Rlimit { current: Some(allowed), ..limit };
            setrlimit(Resource::Nofile, raised).expect("a process may raise its soft limit up to the hard limit");
        }
    });
}
