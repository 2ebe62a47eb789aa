//! Parses `--lease`, and applies the timing defaults and limits of the Lease backend.

use crate::api_server::lease::{DEFAULT_DURATION, MIN_EXTEND_INTERVAL, MIN_TTL};
use crate::api_server::{Cluster, LeaseLock};
use crate::input::user_text;
use crate::program::cli::TargetArgs;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::value;
use redleader_core::timing::TimingConfig;

const FLAG: &str = "--lease";

/// Returns the value of `--lease`. An empty value counts as unset.
pub(super) fn given(args: &TargetArgs) -> Option<&str> {
    args.lease.as_deref().filter(|lease| !lease.trim().is_empty())
}

pub(super) fn read(args: &TargetArgs, cluster: Cluster, errors: &mut ConfigErrors) -> Option<LeaseLock> {
    let text = given(args)?;
    if !args.redis.redis.is_empty() || args.redis.redis_file.is_some() {
        errors.add(FLAG, ValueError::Conflicts("--redis or --redis-file: a lock is on Redis nodes or on a Lease"));
    }
    let lease = errors.check(FLAG, parse(text, cluster))?;
    // Accept a matching `--lock`, because a wrapper sets REDLEADER_LOCK for its child.
    if args.lock.as_deref().is_some_and(|lock| user_text::trim(lock) != lease.name) {
        errors.add(FLAG, ValueError::Conflicts("another name in --lock: the lock has the name of its Lease"));
    }
    Some(lease)
}

fn parse(text: &str, cluster: Cluster) -> Result<LeaseLock, ValueError> {
    let text = value::plain(text)?;
    if value::is_switch(text) {
        return Err(ValueError::Invalid("must be the name of a Lease, not on or off: leave it empty for no Lease"));
    }
    LeaseLock::parse(text, cluster).map_err(|err| ValueError::Lease(err.to_string()))
}

/// Applies the defaults and limits for a Lease, whose duration is in whole seconds.
pub(super) fn adapt(config: &mut TimingConfig, is_ttl_default: bool, errors: &mut ConfigErrors) {
    if is_ttl_default {
        config.ttl = DEFAULT_DURATION;
    }
    if config.ttl < MIN_TTL || config.ttl.subsec_nanos() > 0 {
        return errors.add("--ttl", ValueError::TooSmall("5s with --lease, in whole seconds"));
    }
    *config = config.clone().for_lease();
    if config.extend_every.is_some_and(|every| every < MIN_EXTEND_INTERVAL) {
        errors.add("--renew-every", ValueError::TooSmall("1s with --lease"));
    }
}
