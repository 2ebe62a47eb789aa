//! The panic hook. It first kills the children, then logs the panic, and then exits or restarts the process.

use std::os::unix::process::CommandExt as _;
use std::panic;
use std::sync::atomic::{AtomicU64, Ordering};

use tracing::error;

use crate::clock::{self, Moment};
use crate::program::cli;
use crate::program::output::exit::ExitCode;
use crate::program::output::log;

/// The boot time, in microseconds, from which a panic restarts the process.
static RESTARTS_FROM: AtomicU64 = AtomicU64::new(u64::MAX);

/// Installs a panic hook that calls `kill` and exits with [`ExitCode::Failed`], because the other threads must not
/// continue without the one that panicked. The default hook is not called, because it can block on stderr.
pub(crate) fn end_on_panic(kill: impl Fn() + Send + Sync + 'static) {
    panic::set_hook(Box::new(move |info| {
        kill();
        let restarts = RESTARTS_FROM.load(Ordering::SeqCst) <= clock::now().as_micros();
        error!(reason = %info, restarts, "panicked");
        log::finish();
        if restarts && let Ok(mut command) = cli::same_command() {
            let _ = command.exec();
        }
        #[expect(clippy::exit, reason = "a panicked process must not go on, whichever thread panicked")]
        std::process::exit(ExitCode::Failed.code().into());
    }));
}

/// Makes a panic at or after `from` re-execute the process instead of exiting, which avoids a container restart. `None`
/// disables this.
pub(crate) fn restart_on_panic(from: Option<Moment>) {
    RESTARTS_FROM.store(from.map_or(u64::MAX, Moment::as_micros), Ordering::SeqCst);
}
