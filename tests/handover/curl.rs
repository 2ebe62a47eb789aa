//! Single POST requests from curl, which sends a request again if a reused connection closes without a response.

use std::process::Command;

use test_support::{Process, SOON};

use crate::callers::new_id;
use crate::pod::{Pod, Transport};

/// The connection that carries a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Connection {
    New,
    /// The same curl has already had a response on it, unless the proxy closed it after that response.
    Reused,
}

/// A running request.
pub struct Curl {
    pub id: String,
    process: Process,
}

/// The result of a request.
#[derive(Debug)]
pub struct Transfer {
    /// The status, or 0 without a response.
    pub status: u16,
    /// The number of connections that curl opened for this request.
    pub connects: u32,
    /// True if the response ends with the line that the app sends after its work.
    pub is_complete: bool,
}

impl Curl {
    /// Sends a request with these query parameters to a pod's proxy port.
    pub fn post(pod: &Pod, query: &str, connection: Connection) -> Self {
        let mut command = Command::new("curl");
        command.args(["--disable", "--silent", "--show-error", "--noproxy", "*", "--data-binary", "x"]);
        command.args(["--write-out", "\\n%{http_code} %{num_connects}\\n"]);
        let (scheme, flags): (&str, &[&str]) = match pod.template.transport {
            Transport::Http1 => ("http", &[]),
            Transport::Tls => ("https", &["--http1.1", "--insecure"]),
            Transport::Http2 => ("http", &["--http2-prior-knowledge"]),
        };
        command.args(flags);
        let url = format!("{scheme}://{}/", pod.address());
        if connection == Connection::Reused {
            command.arg(&url);
        }
        let id = new_id();
        command.arg(format!("{url}?id={id}&{query}"));
        Self { id, process: Process::start("curl", command) }
    }

    /// Waits until curl has exited.
    #[track_caller]
    pub fn finish(&self) -> Transfer {
        self.process.wait_exit(SOON);
        let lines = self.process.stdout();
        let (status, connects) = lines.last().and_then(|line| line.text.split_once(' ')).expect("curl reports");
        let is_complete = lines.iter().any(|line| line.text == format!("{} 1", self.id));
        Transfer { status: status.parse().unwrap(), connects: connects.parse().unwrap(), is_complete }
    }
}
