//! Extracts the events that the scenario needs from the logs of the demo's processes.

use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::sync::watch;

use redleader_core::reply::Token;

/// The maximum line length. redleader's log lines have a few hundred bytes; longer lines are split and ignored.
const MAX_LINE_BYTES: u64 = 16 * 1024;

/// The events in the log of one process. No process of the demo should be elected twice.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    pub(super) has_started: bool,
    /// The fencing token and start time of each leadership, in milliseconds of boot time.
    pub(super) elected: Vec<(Token, u64)>,
    /// The time of the last step-down, in milliseconds of boot time.
    pub(super) stepped_down: Option<u64>,
    pub(super) step_down_reason: Option<String>,
    pub(super) last_line: Option<String>,
    /// True if the process could not bind one of its ports.
    pub(super) is_port_taken: bool,
    pub(super) has_ended: bool,
}

impl Log {
    /// Reads a process's output in a background task until it ends.
    pub(super) fn follow(output: impl AsyncRead + Unpin + Send + 'static) -> watch::Receiver<Self> {
        let (log, reader) = watch::channel(Self::default());
        tokio::spawn(async move {
            let mut output = BufReader::new(output);
            let mut line = Vec::new();
            while let Ok(1..) = (&mut output).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await {
                log.send_modify(|log| log.read_line(&String::from_utf8_lossy(&line)));
                line.clear();
            }
            log.send_modify(|log| log.has_ended = true);
        });
        reader
    }

    fn read_line(&mut self, line: &str) {
        self.last_line = Some(line.trim_end().to_owned());
        // These are the texts of EADDRINUSE in glibc and in musl. Redis has no exit code for it.
        self.is_port_taken |= line.contains("Address already in use") || line.contains("Address in use");
        let Ok(json) = serde_json::from_str::<Json>(line) else { return };
        let at_ms = json["boot_ms"].as_u64();
        match json["message"].as_str() {
            Some("started") => self.has_started = true,
            Some("elected") => self.elected.extend(json["token"].as_u64().zip(at_ms)),
            Some("stepped down") => {
                self.stepped_down = at_ms;
                self.step_down_reason = json["reason"].as_str().map(str::to_owned);
            }
            Some(_) | None => {}
        }
    }
}
