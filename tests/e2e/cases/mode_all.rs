//! Mode `all`, in which every replica serves requests, and only the app's background work follows the leader.

mod autoscaler;
pub mod django;
mod events;
mod failures;
mod fast_handover;
mod node_loss;
mod python_image;
mod site;
mod switches;
mod ticks;
mod traffic;

use crate::case::{Case, Stage};

pub const CASES: &[Case] = &[
    Case::new(
        "all-chart",
        events::chart,
        "handovers, rollouts and a lost quorum cost no request, and no tick overlaps",
    ),
    Case::new("all-ingress", events::ingress, "the same holds through the chart's Ingress").soak_only(),
    Case::new("all-example", events::example_chart, "the same holds for the example chart").soak_only(),
    Case::new("all-manifest", events::manifest, "the same holds for the sidecar guide's manifest").soak_only(),
    Case::new("all-lease", events::lease, "on a Lease, an API server outage costs no request either")
        .in_stage(Stage::Api)
        .soak_only(),
    Case::new("all-app-fails", failures::app_fails, "the work moves if the leader's app stays down or hangs")
        .soak_only(),
    Case::new("all-node-lost", node_loss::leader_lost, "the work moves, and only the lost pod's requests fail")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("all-autoscaler", autoscaler::fits_the_chart, "the manual's autoscaler names the chart's container"),
    Case::new("all-password", failures::wrong_password, "a wrong password costs no request, fails Helm and alerts")
        .soak_only(),
    Case::new("all-django", django::rollout_and_scale_down, "a site with four workers runs each tick once")
        .after_installing(django::install)
        .soak_only(),
    Case::new("all-fast-handover", fast_handover::pauses, "a Python task pauses briefly, and never overlaps")
        .after_installing(fast_handover::install)
        .soak_only(),
    Case::new("all-from-label", switches::label, "a release switches from mode label and back").soak_only(),
    Case::new("all-from-gated", switches::gated, "a switch from mode readiness costs no request").soak_only(),
];
