//! `doctor`: checks that the backend is suitable for the lock, and reports each problem with its effect and fix.
//!
//! It does not write to the backend. `examine` collects facts from each Redis node, `check` turns them into findings,
//! and `page` and `json` format the report. `lease` has the checks for a Lease.

mod acl;
mod app;
mod change;
mod check;
mod clock;
mod examine;
mod finding;
mod json;
mod lease;
mod page;
mod report;
mod units;

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use futures_util::future::join_all;

use crate::api_server::{Api, LeaseLock};
use crate::program::commands::doctor::change::Change;
use crate::program::commands::doctor::examine::ExaminedNode;
use crate::program::commands::doctor::finding::{Finding, Problem, Severity, merge};
use crate::program::commands::doctor::report::Report;
use crate::program::commands::{CommandOutput, app_faults, plugin};
use crate::program::config::{DoctorConfig, Output};
use crate::program::http::Faults;
use crate::program::kubernetes::Settings;
use crate::program::output::exit::ExitCode;
use crate::program::output::log;

/// Checks the backend, and the planned node list if `--next` is given.
pub async fn doctor(config: DoctorConfig) -> CommandOutput {
    let DoctorConfig { target, next, kubernetes, proxy, control, measure, plugin_wait, output } = config;
    if let Some(lease) = &target.lease
        && let Err(error) = plugin::wait(&lease.cluster, plugin_wait).await
    {
        return CommandOutput::without_nodes(&error);
    }

    // An unusable kubeconfig or service account is reported by the checks.
    let origin = target.lease.as_ref().map(LeaseLock::origin).or_else(|| kubernetes.as_ref().map(Settings::origin));
    let origin = origin.and_then(Result::ok);

    if !measure.is_zero() && target.lease.is_none() && io::stderr().is_terminal() {
        log::print(format_args!("measuring the clocks of the Redis nodes for {}", humantime::format_duration(measure)));
    }
    let mut nodes = join_all(target.nodes.iter().map(|node| ExaminedNode::examine(node, &target, measure))).await;
    clock::compare(nodes.iter_mut().filter_map(|node| node.clock.as_mut()).collect());

    let change = next.map(|next| Change::new(&target.nodes, &next));
    let (seen, mut findings) = match &target.lease {
        Some(lease) => match lease::check(lease, &target).await {
            Ok(checked) => checked,
            Err(error) => return CommandOutput::without_nodes(&error),
        },
        None => {
            let findings = check::check(&target, &nodes);
            (check::observe(&nodes, &findings).with_usage(target.timing.quarantine()), findings)
        }
    };

    if seen.voters() < seen.quorum() {
        findings.iter_mut().for_each(Finding::without_quorum);
    }
    if seen.is_unused {
        findings.iter_mut().for_each(Finding::without_replicas);
    }

    findings.extend(change.as_ref().and_then(|change| change.finding(target.timing.quarantine())));
    if let Some(settings) = kubernetes {
        findings.extend(publishing(&settings, plugin_wait).await);
    }
    // A roll call publishes on the lock's channel, so a lock without replicas gets none.
    let has_replicas = target.lease.is_some() || nodes.iter().any(|node| node.may_have_replicas);
    let faults =
        if has_replicas { app_faults::of_replicas(&target, &seen, control.as_ref()).await } else { Faults::default() };
    findings.extend(app::check(proxy.as_ref(), target.lock.as_str(), seen.holder().as_ref(), faults).await);

    let findings = merge(findings);
    let code = match findings.iter().map(|finding| finding.severity).max() {
        None => ExitCode::Success,
        Some(Severity::Warning) => ExitCode::Degraded,
        Some(Severity::Refused) => ExitCode::Refused,
    };

    let report = Report { target: &target, nodes, seen, measured: measure, origin, change, findings };
    let text = match output {
        Output::Text => page::text(&report),
        Output::Json => json::json(&report),
    };
    CommandOutput::result(code, text)
}

/// Checks that leadership can be published in Kubernetes.
async fn publishing(settings: &Settings, plugin_wait: Option<Duration>) -> Option<Finding> {
    let waited = plugin::wait(&settings.cluster, plugin_wait).await;
    let api = match waited.and_then(|()| Api::connect(&settings.cluster).map_err(io::Error::other)) {
        Ok(api) => api,
        Err(error) => return Some(Finding::of_all(Problem::Kubernetes, format!("--kube-*: {error}"))),
    };
    match settings.missing_permissions(&api).await {
        Ok(None) => None,
        Ok(Some(missing)) => Some(Finding::of_all(Problem::Permissions, missing)),
        Err(failure) => Some(Finding::of_all(Problem::Kubernetes, format!("the Kubernetes API: {failure}"))),
    }
}
