//! Parses the flags that only a sidecar has: the probes of its app's container, and its revision.

use std::net::Ipv4Addr;

use crate::input::user_text;
use crate::program::app_health::{AppReady, Check, ContainerProbes, Probe, ProbeError};
use crate::program::cli::RunArgs;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::target::Target;
use crate::program::config::value;

const REVISION: &str = "--revision";
const NOT_WITH_COMMAND: &str = "is for a sidecar, because a standby does not run CMD: leave it out";
const UNSUPPORTED_HANDLER: &str = "must be an httpGet or tcpSocket probe: otherwise use --app-ready";
const NOT_A_PROBE: &str = "must be a Kubernetes Probe in JSON, such as {\"httpGet\": {\"port\": 8080, \"path\": \
                           \"/ready\"}}; --app-ready takes a URL";

/// Returns the probes that app detection runs.
pub(super) fn probes(args: &RunArgs, is_detection_on: bool, errors: &mut ConfigErrors) -> ContainerProbes {
    let mut read = |flag, text: Option<&str>| {
        let text = user_text::trim(errors.not_empty(flag, text)?);
        if !args.work.command.is_empty() {
            errors.add(flag, ValueError::Invalid(NOT_WITH_COMMAND));
        } else if !is_detection_on {
            // This is no error, because a chart sets the probes even if `extraEnv` turns detection off.
            errors.warn(format!("{flag}: has no effect while --app-detect is off"));
        }

        // Other flags take a URL or a path, for which the JSON parser's advice would mislead.
        if !text.contains('{') {
            errors.add(flag, ValueError::Invalid(NOT_A_PROBE));
            return None;
        }

        match Probe::parse(text, |_| Ipv4Addr::LOCALHOST.into()) {
            Ok(Probe { check: Check::Exec(_), .. }) | Err(ProbeError::Grpc) => {
                errors.add(flag, ValueError::Invalid(UNSUPPORTED_HANDLER));
                None
            }
            parsed => errors.check(flag, parsed),
        }
    };
    ContainerProbes {
        startup: read("--app-startup-probe", args.app.app_startup_probe.as_deref()),
        readiness: read("--app-readiness-probe", args.app.app_readiness_probe.as_deref()),
    }
}

/// Returns the revision. It is rejected where the leader could not hand over, because every rollout would then hang.
pub(super) fn revision(
    args: &RunArgs,
    target: Option<&Target>,
    ready: Option<&AppReady>,
    errors: &mut ConfigErrors,
) -> Option<String> {
    let text = errors.not_empty(REVISION, args.app.revision.as_deref())?;
    let revision = errors.check(REVISION, value::plain(text))?;
    if !value::fits_label(revision) {
        errors.add(REVISION, ValueError::Invalid("must have at most 63 letters, digits, `.`, `_` and `-`"));
    }

    if !args.work.command.is_empty() {
        errors.add(REVISION, ValueError::Invalid(NOT_WITH_COMMAND));
    } else if target.is_some_and(|target| target.lease.is_some()) {
        errors.add(REVISION, ValueError::Needs("Redis nodes, because a Lease has no list of standbys: leave it out"));
    } else if ready.is_some_and(|ready| ready.detect.is_none()) {
        errors
            .add(REVISION, ValueError::Needs("--app-detect, which finds the ready standbys: set it to the app's port"));
    }
    Some(revision.to_owned())
}
