//! Ordinary events in the life of a release, and the manual's commands for them.

pub mod manual;
mod mistakes;
mod node_loss;
mod redis;

use crate::case::{Case, Stage};

pub const CASES: &[Case] = &[
    Case::new("ops-mistakes", mistakes::stop_the_rollout, "a wrong setting stops the rollout, and the hook names it")
        .soak_only(),
    Case::new("ops-worker", mistakes::worker, "a worker without a port resigns, and has one handover in a rollout")
        .soak_only(),
    Case::new("ops-password", redis::password, "the manual's steps change the Redis nodes' password and its Secret")
        .soak_only(),
    Case::new("ops-power-cut", redis::power_cut, "a Redis node starts with a damaged append-only file"),
    Case::new("ops-repair", redis::repair, "the runbook repairs the append-only file on a volume").soak_only(),
    Case::new("ops-redis-image", redis::upgrade, "an upgrade that restarts the Redis nodes keeps their quorum")
        .soak_only(),
    Case::new("ops-redis-ready", redis::readiness, "the Redis pods' later readiness does not delay the first leader")
        .in_stage(Stage::Idle)
        .soak_only(),
    Case::new("ops-node-lost", node_loss::bundled, "a Kubernetes node fails with one Redis pod, and with two")
        .in_stage(Stage::Reboot),
];
