//! The end of a client's connection, after the app's has been closed. No step-down waits for it.

use std::cell::Cell;
use std::future::pending;
use std::time::Duration;

use crate::program::proxy::delivery::{self, NotRead, Output};
use crate::program::proxy::group::{Group, Phase};
use crate::program::proxy::socket::Socket;
use crate::util::backoff::sleep;

/// The time for which a stopping replica waits for the close of a client that has been sent everything.
const LINGER_AT_STOP: Duration = Duration::from_secs(5);

/// The way in which the connection ends after its last bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Close {
    /// With a FIN, because the app has sent one, or because HTTP/2 shows by itself which responses are complete.
    Fin,
    /// With a reset, because a download may merely have been pausing.
    Reset,
}

/// The app's bytes that the client has not been sent yet.
#[derive(Debug)]
pub(super) struct Tail {
    pub(super) bytes: Vec<u8>,
    pub(super) close: Close,
}

impl Tail {
    /// Sends the bytes, and ends the connection. `accepted` is the client's group.
    pub(super) async fn deliver(self, client: &Socket, accepted: &Group) -> Result<(), NotRead> {
        let is_sent = Cell::new(false);
        let send = async {
            // The socket logs its own fault.
            if client.write_all(&self.bytes).await.is_ok() {
                client.sent().await;
            }
            is_sent.set(true);
            if self.close == Close::Fin {
                client.half_close();
            }
        };

        // A client may not read until it has written. Its input after the close would get a reset, at which HTTP/2
        // clients give up responses that they have not read yet.
        let delivered = async {
            if self.close == Close::Fin {
                tokio::join!(send, client.discard_input());
                return;
            }
            tokio::select! {
                biased;
                () = send => {}
                () = async { client.discard_input().await; pending().await } => {}
            }
        };

        let stopped = async {
            accepted.reached(Phase::Draining).await;
            sleep(LINGER_AT_STOP).await;
            while !is_sent.get() {
                sleep(LINGER_AT_STOP).await;
            }
        };

        let waited = tokio::select! {
            biased;
            waited = delivery::wait(client, Output::Complete, delivered) => waited,
            () = stopped => Ok(()),
        };
        // A client that has been sent everything has merely kept its connection.
        if is_sent.get() { Ok(()) } else { waited }
    }
}
