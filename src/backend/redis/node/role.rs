//! Asks a server whether it is a Redis replica, so that a name with several addresses can find its primary.

use super::credentials::Credentials;
use super::handshake::batch::{Batch, expect_ok, text, unanswered};
use super::settings::NodeSettings;
use super::wire::Wire;
use crate::backend::redis::error::Failure;
use redleader_core::reply::Kind;

/// Returns true only if the server itself reports that role. The connection stays usable.
pub(super) async fn is_redis_replica(wire: &mut Wire, settings: &NodeSettings) -> Result<bool, Failure> {
    let credentials = Credentials::read(settings).await?;
    ask(wire, &credentials).await.map_err(|failure| credentials.explain(failure))
}

async fn ask(wire: &mut Wire, credentials: &Credentials) -> Result<bool, Failure> {
    let mut batch = Batch::login(credentials);
    batch.add("INFO", &["replication"]);
    let replies = batch.send(wire).await?;

    let (info, login) = replies.split_last().ok_or_else(unanswered)?;
    login.iter().try_for_each(|reply| expect_ok("AUTH", reply))?;

    match text("INFO", info) {
        Ok(info) => Ok(info.lines().any(|line| matches!(line.trim_end(), "role:slave" | "role:replica"))),
        // The server closes the connection after these, so the caller could not get the error again.
        Err(failure) if matches!(failure.kind.general(), Kind::ProtectedMode | Kind::Maxclients) => Err(failure),
        // The handshake reports any other error with its remedy, and some callers need no INFO.
        Err(_) => Ok(false),
    }
}
