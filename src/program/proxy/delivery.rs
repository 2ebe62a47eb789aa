//! The wait for a connection's last bytes.
//!
//! A reset discards what the kernel has not sent. Whatever a sender has finished is therefore delivered before its
//! receiver's connection ends, for as long as that receiver keeps reading.

use std::time::Duration;

use tokio::time::timeout;

use super::socket::Socket;
use crate::clock;

/// The kind of the last bytes, which determines how long their receiver may pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Output {
    /// They are the start of an HTTP response that has broken off.
    Broken,
    /// They may end a complete message.
    Complete,
}

impl Output {
    const fn longest_pause(self) -> Duration {
        match self {
            Self::Broken => Duration::from_secs(5),
            Self::Complete => Duration::from_secs(30),
        }
    }
}

/// The error of a receiver that has paused for too long.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the receiver read none of the last bytes for {:?}", .0.longest_pause())]
pub(super) struct NotRead(Output);

/// Waits until `delivered`, unless `receiver` takes no byte for too long.
pub(super) async fn wait(
    receiver: &Socket,
    output: Output,
    delivered: impl Future<Output = ()>,
) -> Result<(), NotRead> {
    let mut delivered = std::pin::pin!(delivered);
    let began = clock::now();
    loop {
        let last_progress = receiver.last_sent().map_or(began, |sent| sent.max(began));
        let left = (last_progress + output.longest_pause()).since(clock::now());
        if left.is_zero() {
            return Err(NotRead(output));
        }
        if timeout(left, &mut delivered).await.is_ok() {
            return Ok(());
        }
    }
}
