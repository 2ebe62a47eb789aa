//! The check that the proxy can reach the leader's app.

use crate::commands::doctor::finding::{Finding, Problem};
use crate::commands::observe::Holder;
use crate::proxy::Settings;
use crate::proxy::greeting::{self, Callee};

/// Calls the leader's peer port for each proxy port. The app sees a connection, but no request.
pub(super) async fn check(settings: &Settings, lock: &str, holder: &Holder) -> Vec<Finding> {
    let mut findings = Vec::new();
    let callee = Callee { owner: holder.owner.clone(), token: holder.token };
    for port in &settings.ports {
        if let Err(err) = greeting::call(lock, &callee, *port, settings.ports.len()).await {
            let at = holder.owner.address().map(|address| format!(" at {address}")).unwrap_or_default();
            let what =
                format!("port {} of the app cannot be reached through {}{at}: {err}", port.app.port(), holder.name());
            findings.push(Finding::of_all(Problem::Proxy, what));
        }
    }
    findings
}
