//! Parses the startup, readiness and liveness checks, and derives the settings with which the leader watches its app.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use crate::input::user_text;
use crate::program::app_health::{AppReady, CHECK_OF_COMMAND, Check, CheckError, Probe, WatchedApp};
use crate::program::cli::RunArgs;
use crate::program::config::app;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::proxy::Settings;
use crate::program::supervisor::{OnExit, Work};

const STARTUP: &str = "--proxy-startup-check";
const READINESS: &str = "--readiness-check";
const LIVENESS: &str = "--liveness-check";

/// The form in which a check was given.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Plain,
    Json,
}

/// Returns the settings with which the leader watches its app.
pub(super) fn watched_app(
    args: &RunArgs,
    ready: &AppReady,
    proxy: Option<&Settings>,
    work: Option<&Work>,
    stop_timeout: Duration,
    errors: &mut ConfigErrors,
) -> WatchedApp {
    let has_command = !args.work.command.is_empty();
    let ports = proxy.map(|proxy| proxy.ports.clone()).unwrap_or_default();
    let is_on_app = |check: &Check| ports.iter().any(|port| check.is_on(port.app.port()));
    if has_command && ready.check.as_ref().is_some_and(is_on_app) {
        errors.warn(format!("--app-ready: {CHECK_OF_COMMAND}"));
    }

    if !has_command && args.app.liveness_check.is_some() {
        errors.add(LIVENESS, ValueError::Needs("a program: add `-- CMD`, or use --app-ready for a sidecar's app"));
    }
    if !has_command && args.app.readiness_check.is_some() {
        let remedy = "a program: add `-- CMD`, or use --proxy-startup-check for a sidecar's app";
        errors.add(READINESS, ValueError::Needs(remedy));
    }
    if !has_command && args.proxy.proxy.is_empty() && args.proxy.proxy_startup_check.is_some() {
        errors.add(STARTUP, ValueError::Invalid("has no effect without --proxy or CMD: set both or neither"));
    }

    // A check's address depends on the proxy, so its errors would only repeat those of an invalid one.
    let is_proxy_valid = proxy.is_some() || args.proxy.proxy.is_empty();
    let mut read = |flag, text: Option<&str>| if is_proxy_valid { probe(flag, text, proxy, errors) } else { None };
    let startup = read(STARTUP, args.proxy.proxy_startup_check.as_deref());
    let readiness = read(READINESS, args.app.readiness_check.as_deref());
    let liveness = read(LIVENESS, args.app.liveness_check.as_deref()).map(|(probe, _)| probe);

    // A plain startup check has no timing of its own.
    let timed_startup = startup.as_ref().filter(|(_, form)| *form == Form::Json).map(|(probe, _)| probe);
    let start_budget = timed_startup.or(liveness.as_ref()).map(Probe::start_budget).unwrap_or_default();
    let with_timeout = |(probe, form)| match form {
        Form::Plain => Probe { timeout: ready.every, ..probe },
        Form::Json => probe,
    };

    // A CMD that stops by itself closes its ports first, and a step-down would interrupt it while it saves its state.
    let time_to_exit = match work {
        Some(work) if has_command => work.stop_timeout_after_failure(stop_timeout),
        Some(_) | None => Duration::ZERO,
    };
    WatchedApp {
        ports,
        startup_check: startup.map(with_timeout),
        readiness_check: readiness.map(with_timeout),
        liveness_check: liveness,
        has_command,
        exits_on_failure: work.is_some_and(|work| work.on_exit == OnExit::HandOver),
        steps_down_if_dead: args.app.is_detect_default || ready.detect.is_some(),
        every: ready.every,
        dead_after: ready.every.saturating_mul(ready.failures).max(time_to_exit),
        grace: ready.grace,
        start_budget: start_budget.max(ready.grace),
    }
}

fn probe(
    flag: &'static str,
    text: Option<&str>,
    proxy: Option<&Settings>,
    errors: &mut ConfigErrors,
) -> Option<(Probe, Form)> {
    let text = user_text::trim(errors.not_empty(flag, text)?);
    let (probe, form) = if text.starts_with('{') {
        (errors.check(flag, Probe::parse(text, |port| default_host(proxy, port)))?, Form::Json)
    } else {
        (Probe::plain(errors.check(flag, plain(text, proxy))?), Form::Plain)
    };

    let mut ports = proxy.iter().flat_map(|proxy| &proxy.ports);
    if ports.any(|port| port.number != port.app.port() && probe.check.is_on(port.number)) {
        let remedy = "is on a proxy port, which would hold the check itself: use the app's own port";
        errors.add(flag, ValueError::Invalid(remedy));
    }
    Some((probe, form))
}

/// Parses a check in a form of `--app-ready`, or a path on the app's first port.
fn plain(text: &str, proxy: Option<&Settings>) -> Result<Check, ValueError> {
    let parsed = match proxy.and_then(|proxy| proxy.ports.first()) {
        Some(first) if text.starts_with('/') => app::parse_check(&format!("http://{}{text}", first.app)),
        None if text.starts_with('/') => {
            let remedy = "can be a path only with --proxy: write a URL such as http://127.0.0.1:8080/healthz";
            return Err(ValueError::Invalid(remedy));
        }
        _ => app::parse_check(text),
    };
    match parsed {
        Err(ValueError::Check(CheckError::Form)) => Err(ValueError::Invalid(
            "must be a path such as /ready, an http:// URL, file:PATH, exec:COMMAND or a Kubernetes Probe as JSON",
        )),
        Err(ValueError::Check(CheckError::Scheme)) => Err(ValueError::Invalid(
            r#"must use plain http://: for TLS or TCP, write a Kubernetes Probe such as {"tcpSocket":{"port":5432}}"#,
        )),
        other => other,
    }
}

/// Returns the address at which the proxy reaches this port of the app.
fn default_host(proxy: Option<&Settings>, port: u16) -> IpAddr {
    let Some(proxy) = proxy else { return Ipv4Addr::LOCALHOST.into() };
    let proxied = proxy.ports.iter().find(|proxied| proxied.app.port() == port);
    proxied.map_or(proxy.peer_address.ip(), |proxied| proxied.app.ip())
}
