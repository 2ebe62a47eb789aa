//! Creates an election on the configured backend: Redis nodes or a Lease.

use std::io;
use std::sync::Arc;

use crate::api_server::ConnectError;
use crate::driver::launch::{Election, ElectionConfig};
use crate::driver::observer::Observer;
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::program::config::Target;
use crate::program::output::exit::ExitCode;
use redleader_core::name::Replica;

/// Creates an election without starting it.
pub(super) fn new(
    target: &Target,
    replica: Replica,
    rules: ElectionConfig,
    observer: Arc<dyn Observer>,
) -> io::Result<(Election, Watch, Requests)> {
    match &target.lease {
        Some(lease) => {
            Election::on_cas_backend(replica, lease.node(), || lease.connect(&target.timing), rules, observer)
        }
        None => Election::new(replica, target.nodes.clone(), rules, observer),
    }
}

/// Returns the exit code and message for a failure to set up the backend client.
pub(super) fn explain(error: &io::Error) -> (ExitCode, String) {
    if error.get_ref().is_some_and(|err| err.is::<ConnectError>()) {
        (ExitCode::Refused, format!("--lease: {error}"))
    } else {
        (ExitCode::Failed, format!("cannot set up the connections to the nodes: {error}"))
    }
}
