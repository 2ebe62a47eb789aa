//! Readiness-gated pods: rollouts with `rolloutHandover`, and apps that fail their readiness probe.

pub mod app;
mod disturbed;
pub mod guide;
mod rollouts;
mod switch;
mod unready;

use crate::case::{Case, Stage};

pub const CASES: &[Case] = &[
    Case::new("gated-rollouts", rollouts::one_handover, "a rollout takes one handover, which is as short as a resign"),
    Case::new("gated-bad-images", rollouts::bad_images, "a rollout of a broken app and its rollback fail no request")
        .soak_only(),
    Case::new("gated-guide", guide::manifest, "the sidecar guide's manifest has one Ready pod, also in a rollout")
        .soak_only(),
    Case::new("gated-disturbed", disturbed::all, "a rollout finishes despite restarts, a rollback or a warm-up")
        .soak_only(),
    Case::new("gated-controller", disturbed::without_controller, "a stalled rollout moves the lock at most once")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("gated-unready", unready::all, "an unready leader hands over, but only to a ready standby").soak_only(),
    Case::new("gated-switch", switch::on_and_off, "turning rolloutHandover on or off finishes").soak_only(),
    Case::new("gated-last-release", switch::last_release, "an app with probes upgrades and rolls back in each mode")
        .soak_only(),
    Case::new("gated-last-modes", switch::modes, "each mode of the last release upgrades, switches and rolls back")
        .soak_only(),
];
