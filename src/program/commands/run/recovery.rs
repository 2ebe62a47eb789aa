//! Enables lock recovery, which lets a restarted replica skip the wait for its dead predecessor's lock to expire
//! (protocol rule 25).

use std::hash::Hash;
use std::io;
use std::os::unix::fs::MetadataExt as _;

use tracing::{debug, warn};

use super::listeners::Listeners;
use crate::clock;
use crate::driver::launch::Election;
use crate::program::config::{Config, Target};
use crate::program::supervisor::instance_lock::{self, InstanceLock};
use crate::program::supervisor::{Programs, restart_on_panic};
use redleader_core::name::Replica;

/// Acquires the instance lock, which proves that the previous process has exited, and passes that proof to the
/// election. The caller must keep the result until the process exits.
pub(super) fn enable_lock_recovery(
    election: &Election,
    config: &Config,
    replica: &Replica,
    programs: &Programs,
    listeners: &Listeners,
) -> Option<InstanceLock> {
    let Config { pod_uid, target: Target { timing, .. }, work, .. } = config;
    let instance_lock = if ends_with_programs(config) {
        InstanceLock::of_wrapper(replica, pod_uid.as_deref())
    } else if programs.is_any() {
        return None;
    } else {
        restart_on_panic(Some(clock::now() + instance_lock::min_tenure(timing)));
        InstanceLock::of_sidecar(replica, served_app(config, listeners), timing)
    };

    match &instance_lock {
        Ok(instance_lock) => election.recover_lock(Some(instance_lock.fingerprint), instance_lock.dead_holder),
        // Runs of a cron job are expected to overlap.
        Err(err) if err.kind() == io::ErrorKind::AddrInUse && work.once.wait_at_most.is_none() => {
            let reason = format!("{err}, so a crash of this one costs a TTL: give each replica its own --identity");
            warn!(lock = %replica.lock, identity = %replica.identity, reason, "instance lock is taken");
        }
        Err(err) => debug!(reason = %err, "the lock of a dead process has to expire"),
    }
    instance_lock.ok()
}

/// Identifies a sidecar's app by its pod, and by the interfaces on which it reads the leadership.
fn served_app(config: &Config, listeners: &Listeners) -> impl Hash {
    // The default control address is derived from the port or the PID, so it does not identify the app.
    let control = if config.is_control_default { None } else { config.control.as_ref() };
    let file = config.leadership_file.as_deref();
    // Outside a pod, one path can name different files: it may be relative, or in another mount namespace.
    let directory =
        if config.pod_uid.is_none() { file.and_then(|file| file.with_file_name(".").metadata().ok()) } else { None };
    (&config.pod_uid, &listeners.url, control, file, directory.map(|directory| (directory.dev(), directory.ino())))
}

/// Returns true if the lock may be released as soon as all children are dead.
pub(super) const fn ends_with_programs(config: &Config) -> bool {
    config.work.ends_with_programs() && !config.promises_validity()
}
