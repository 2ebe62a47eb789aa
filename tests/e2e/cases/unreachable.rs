//! Leaders whose pod is not in their Service, and former leaders whose pod still is.

mod causes;
mod former_leader;
mod harmless_patch;
mod kept;
mod kubelet;
mod relabelled;
mod rollouts;
pub mod second_node;
pub mod shared;
mod times;

use crate::case::{Case, Stage};

pub const CASES: &[Case] = &[
    Case::new("unreachable-slow-gate", rollouts::slow_gate, "a readiness gate of three minutes opens in the end")
        .soak_only(),
    Case::new("unreachable-rollouts", rollouts::never_ready, "the old revision serves if no new pod can be Ready")
        .soak_only(),
    Case::new("unreachable-policy", causes::policy, "a leader whose label is rejected says so, and hands over"),
    Case::new("unreachable-causes", causes::others, "a removed label, a pod's copy and a recreated account heal")
        .soak_only(),
    Case::new("unreachable-times", times::as_predicted, "a failing container costs the time that is simulated")
        .soak_only(),
    Case::new("unreachable-suspect", causes::resign_to_suspect, "resign moves the lock to a suspect only by name")
        .soak_only(),
    Case::new("unreachable-kustomize", relabelled::keep_their_leader, "labels from Kustomize move no lock").soak_only(),
    Case::new("unreachable-probe", kept::one_failed_probe, "one failed probe ends no leadership").soak_only(),
    Case::new("unreachable-slow-apps", kept::slow_apps, "an app may need two minutes to start or stop").soak_only(),
    Case::new("unreachable-api", kept::api_outage, "five minutes without the API server end no leadership")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("unreachable-kubelet", kubelet::default_mode, "a leader whose kubelet stops hands over")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("unreachable-modes", kubelet::other_modes, "it does so in every mode, but not at a kubelet's restart")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("unreachable-deleted", kubelet::complications, "it does so if it is deleted, or has a standby nearby")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("unreachable-runbook", kubelet::runbook, "without the flag, the runbook's steps need no kubelet")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("former-stalls", former_leader::in_stalls, "a former leader leaves the Service without its kubelet")
        .in_stage(Stage::Reboot),
    Case::new("former-node-lost", former_leader::node_lost, "it does so if its Kubernetes node is lost")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("former-spared", harmless_patch::spared, "it stays Ready in mode label, or without a Ready successor")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("former-marked", former_leader::marked_campaigns_last, "a marked pod loses against a healthy standby")
        .in_stage(Stage::Reboot)
        .soak_only(),
    Case::new("former-quick", harmless_patch::quick_handovers, "after quick handovers, the leader is Ready in time")
        .soak_only(),
    Case::new("former-upgrade", harmless_patch::last_release, "each mode upgrades and rolls back with the condition")
        .soak_only(),
];
