//! Runs blocking calls that cannot be cancelled, such as a DNS lookup or a `stat` on a hung network file system.

use std::io;

use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// A runner that makes one blocking call at a time on a separate thread, so that hung calls do not pile up threads.
#[derive(Debug, Default)]
pub(super) struct BlockingCall(Option<JoinHandle<()>>);

impl BlockingCall {
    /// Waits for the previous call to return, then runs `call`.
    pub(super) async fn run<T: Send + 'static>(
        &mut self,
        call: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        if let Some(hung) = &mut self.0 {
            // Discard the stale result.
            let _ = hung.await;
        }
        let (sender, result) = oneshot::channel();
        self.0 = Some(tokio::task::spawn_blocking(move || {
            // The receiver is gone if the check has timed out.
            let _ = sender.send(call());
        }));
        let result = result.await.map_err(io::Error::other)?;
        self.0 = None;
        result
    }
}
