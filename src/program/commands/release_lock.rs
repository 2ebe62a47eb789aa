//! `release-lock`: releases the lock of a wrapper that has died (protocol rule 25).

use std::io;
use std::sync::Arc;

use crate::backend::redis::node::replication;
use crate::driver::launch::ElectionConfig;
use crate::program::commands::CommandOutput;
use crate::program::commands::connect;
use crate::program::config::{ReleaseLockConfig, Target};
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;
use crate::program::output::log;
use crate::program::supervisor::instance_lock::InstanceLock;
use redleader_core::DeadHolder;
use redleader_core::kind::Kind;
use redleader_core::name::{HostFingerprint, Replica};
use redleader_core::request::Request;

/// Proves that the wrapper and its work are dead, unless the reaper already has, and releases the lock in a single lock
/// check. The outcome is logged in the wrapper's log format.
pub async fn release_lock(config: ReleaseLockConfig) -> CommandOutput {
    let ReleaseLockConfig { target, identity, pod_uid, dead, log } = config;
    let replica = Replica { lock: target.lock.clone(), identity };
    let (dead_holder, instance_lock) = if let Some(token) = dead {
        (DeadHolder::Leadership(token), None)
    } else {
        match prove_wrapper_dead(&replica, pod_uid.as_deref()) {
            Ok(instance_lock) => (DeadHolder::Wrapper, Some(instance_lock)),
            Err(err) => return CommandOutput::error(ExitCode::Refused, format!("lock not given back: {err}")),
        }
    };
    // The instance lock is only borrowed here, because it must be held until the release is done.
    let fingerprint = instance_lock.as_ref().map(|instance_lock| instance_lock.fingerprint);
    if let Err(err) = log::start(log) {
        return CommandOutput::error(ExitCode::Failed, err.to_string());
    }
    release(target, replica, fingerprint, dead_holder).await.unwrap_or_else(|err| CommandOutput::without_nodes(&err))
}

/// Acquires the instance lock. Fails if the wrapper or any of its work may still be running.
fn prove_wrapper_dead(replica: &Replica, pod_uid: Option<&str>) -> io::Result<InstanceLock> {
    let instance_lock = InstanceLock::of_wrapper(replica, pod_uid)?;
    if instance_lock.dead_holder.is_none() {
        return Err(io::Error::other("work may still run in this cgroup: use release-lock as a unit's ExecStopPost"));
    }
    Ok(instance_lock)
}

async fn release(
    mut target: Target,
    replica: Replica,
    fingerprint: Option<HostFingerprint>,
    dead_holder: DeadHolder,
) -> io::Result<CommandOutput> {
    // This election never campaigns, and a Redis replica may have attached since the dead wrapper started.
    replication::allow(&mut target.nodes);

    let timing = target.timing.clone();
    // After one TTL the lock has expired anyway.
    let limit = timing.ttl();
    let rules = ElectionConfig { timing, guarded: false, app_grace: None, rank: 0, seed: 0, explain: Kind::advice };
    let (mut election, mut watch, requests) = connect::new(&target, replica, rules, Arc::new(()))?;
    election.recover_lock(fingerprint, Some(dead_holder));
    election.drain();
    election.start(None);
    let has_checked = watch.started(limit).await;
    if !has_checked {
        tracing::error!(reason = %watch.leadership().no_leader(watch.now()), "lock not given back");
    }
    // Ignore errors: an election that has ended has already logged the reason.
    let _ = requests.send(Request::Shutdown).await;
    let _ = watch.ended().await;
    Ok(CommandOutput::result(if has_checked { ExitCode::Success } else { ExitCode::Degraded }, Lines::default()))
}
