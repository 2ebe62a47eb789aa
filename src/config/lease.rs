//! Parses `--lease`, and applies the timing defaults and limits of the Lease backend.

use std::path::Path;
use std::time::Duration;

use axum::http::Uri;

use crate::cli::TargetArgs;
use crate::config::error::ValueError;
use crate::config::error_list::ConfigErrors;
use crate::config::value;
use crate::input::{self, typed};
use crate::kubernetes::{LeaseLock, is_object_name};
use redleader_core::timing::TimingConfig;

const FLAG: &str = "--lease";
/// The file in which Kubernetes mounts the pod's namespace.
const NAMESPACE_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";
/// The default lease duration of client-go, so that both can contend for one Lease.
const DEFAULT_TTL: Duration = Duration::from_secs(15);
/// The minimum TTL. The request timeout is a fifth of the TTL, and an API server needs at least a second.
const MIN_TTL: Duration = Duration::from_secs(5);

/// Returns the value of `--lease`. An empty value counts as unset.
pub(super) fn given(args: &TargetArgs) -> Option<&str> {
    args.lease.as_deref().filter(|lease| !lease.trim().is_empty())
}

pub(super) fn read(args: &TargetArgs, proxy: Option<Uri>, errors: &mut ConfigErrors) -> Option<LeaseLock> {
    let text = given(args)?;
    if !args.redis.redis.is_empty() || args.redis.redis_file.is_some() {
        errors.add(FLAG, ValueError::Conflicts("--redis or --redis-file: a lock is on Redis nodes or on a Lease"));
    }
    let (namespace, name) = errors.check(FLAG, parse(text))?;
    // Accept a matching `--lock`, because a wrapper sets REDLEADER_LOCK for its child.
    if args.lock.as_deref().is_some_and(|lock| typed::trim(lock) != name) {
        errors.add(FLAG, ValueError::Conflicts("another name in --lock: the lock has the name of its Lease"));
    }
    Some(LeaseLock { namespace, name, proxy })
}

fn parse(text: &str) -> Result<(String, String), ValueError> {
    let text = value::plain(text)?;
    if value::is_switch(text) {
        return Err(ValueError::Invalid("must be the name of a Lease, not on or off: leave it empty for no Lease"));
    }
    let (namespace, name) = text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
    if !namespace.into_iter().chain([name]).all(is_object_name) {
        return Err(ValueError::Invalid("must be NAME or NAMESPACE/NAME, with only a-z, 0-9, `-` and `.`"));
    }
    let own = || {
        let text = input::read_text(Path::new(NAMESPACE_FILE), input::MAX_PASSWORD_BYTES).ok()?;
        Some(typed::trim(&text).to_owned()).filter(|namespace| is_object_name(namespace))
    };
    let outside = ValueError::Needs("a pod with the token of its service account (automountServiceAccountToken)");
    Ok((namespace.map(str::to_owned).or_else(own).ok_or(outside)?, name.to_owned()))
}

/// Applies the defaults and limits for a Lease, whose duration is in whole seconds.
pub(super) fn adapt(config: &mut TimingConfig, is_ttl_default: bool, errors: &mut ConfigErrors) {
    if is_ttl_default {
        config.ttl = DEFAULT_TTL;
    }
    if config.ttl < MIN_TTL || config.ttl.subsec_nanos() > 0 {
        return errors.add("--ttl", ValueError::TooSmall("5s with --lease, in whole seconds"));
    }
    *config = config.clone().for_lease();
    if config.extend_every.is_some_and(|every| every < Duration::from_secs(1)) {
        errors.add("--renew-every", ValueError::TooSmall("1s with --lease"));
    }
}
