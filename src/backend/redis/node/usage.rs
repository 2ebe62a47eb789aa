//! Optional queries for `doctor` about other uses of a server. A node may reject any of them.

use std::time::Duration;

use redis::Value;

use crate::backend::redis::error::Failure;
use crate::backend::redis::node::handshake::Info;
use crate::backend::redis::node::handshake::batch::{call, text};
use crate::backend::redis::node::wire::Wire;
use redleader_core::name::{LockName, Owner};

/// Server state outside the lock's keys that can affect the lock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Usage {
    /// True if SWAPDB was used since the server's statistics were reset.
    pub has_swapped: bool,
    /// Another database in which a replica holds a lock of the same name.
    pub other_database: Option<u32>,
    /// `repl-backlog-ttl`: the time for which a server without replicas shows its promotion. `None` if unlimited or
    /// unknown.
    pub backlog_ttl: Option<Duration>,
}

impl Usage {
    /// Queries the server. The connection may have another database selected afterwards.
    pub(super) async fn ask(&mut self, wire: &mut Wire, own: u32, lock: &LockName) -> Result<(), Failure> {
        let keyspace = call(wire, "INFO", &["keyspace"]).await?;
        let number = |line: &str| line.strip_prefix("db")?.split_once(':')?.0.parse().ok();
        let databases: Vec<u32> = text_of(&keyspace).lines().filter_map(number).filter(|db| *db != own).collect();
        for database in databases {
            if call(wire, "SELECT", &[&database.to_string()]).await? == Value::Okay
                && Owner::found(text_of(&call(wire, "GET", &[lock.as_str()]).await?)).identity().is_some()
            {
                self.other_database = Some(database);
            }
        }

        let commands = call(wire, "INFO", &["commandstats"]).await?;
        // Commands with only rejected calls are listed too.
        self.has_swapped = Info(text_of(&commands)).get("cmdstat_swapdb").is_some_and(|is| !is.starts_with("calls=0,"));

        if let Value::Array(setting) = call(wire, "CONFIG", &["GET", "repl-backlog-ttl"]).await? {
            let seconds = setting.last().and_then(|seconds| text_of(seconds).parse().ok());
            self.backlog_ttl = seconds.filter(|seconds| *seconds > 0).map(Duration::from_secs);
        }
        Ok(())
    }
}

/// Returns the text of a reply, or an empty string for an error.
fn text_of(reply: &Value) -> &str {
    text("", reply).unwrap_or_default()
}
