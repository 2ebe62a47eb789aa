//! The checks that the replicas' apps work, and that the proxy can reach the leader's.

use crate::program::commands::doctor::finding::{Finding, Problem};
use crate::program::commands::observe::Holder;
use crate::program::http::{Faults, ReplicaFault};
use crate::program::proxy::Settings;
use crate::program::proxy::greeting::{self, PeerError};
use crate::replica::app_fault::AppFault;

/// Reports the faults of the leader's app and of the other replicas, and checks the ports in `settings`.
pub(super) async fn check(
    settings: Option<&Settings>,
    lock: &str,
    holder: Option<&Holder>,
    faults: Faults,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut of_peer_port = None;
    if let Some(holder) = holder {
        of_peer_port = holder.app_fault(lock).await;
        findings.extend(of_peer_port.iter().map(|fault| of_leader(Problem::ProxiedApp, holder, fault)));
        if let Some(settings) = settings {
            findings.extend(check_ports(settings, lock, holder, of_peer_port.is_some()).await);
        }
    }

    for ReplicaFault { identity, fault } in faults.replicas {
        match holder {
            Some(holder) if holder.owner.identity() != Some(&identity) => {
                findings.push(finding(Problem::StandbyApp, &format!("the standby {identity}"), &fault));
            }
            Some(_) if of_peer_port.is_some() => {}
            Some(holder) => findings.push(of_leader(Problem::App, holder, &fault)),
            None => findings.push(finding(Problem::App, &identity, &fault)),
        }
    }

    for name in faults.stalled_work {
        findings.push(Finding::of_all(Problem::StalledWork, format!("the work {name} has stalled on the leader")));
    }
    findings
}

fn of_leader(problem: Problem, holder: &Holder, fault: &AppFault) -> Finding {
    finding(problem, &format!("the leader {} does not serve", holder.name()), fault)
}

/// Creates a finding whose fix is the replica's own advice for that cause, if it has given any.
fn finding(problem: Problem, subject: &str, fault: &AppFault) -> Finding {
    let mut fault = fault.clone();
    let remedy = fault.advice.take().unwrap_or_else(|| problem.remedy().to_owned());
    Finding { remedy, ..Finding::of_all(problem, format!("{subject}: {fault}")) }
}

/// Calls the leader's peer port for each proxy port. The app then sees a connection, but no request.
async fn check_ports(settings: &Settings, lock: &str, holder: &Holder, is_app_reported: bool) -> Vec<Finding> {
    let peer = holder.peer();
    let at = holder.owner.address().map(|address| format!(" at {address}")).unwrap_or_default();
    let mut findings = Vec::new();
    for port in &settings.ports {
        let Err(err) = greeting::connect(lock, &peer, *port, settings.ports.len()).await else { continue };
        let subject = format!("port {} of the app cannot be reached through {}{at}", port.app.port(), holder.name());
        let is_about_app = matches!(&err, PeerError::Rejected(rejection) if rejection.is_about_app());
        if !is_about_app {
            findings.push(Finding::of_all(Problem::Proxy, format!("{subject}: {err}")));
        } else if !is_app_reported {
            findings.push(finding(Problem::ProxiedApp, &subject, &AppFault::new(err.to_string())));
        }
    }
    findings
}
