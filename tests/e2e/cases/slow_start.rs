//! A leader whose app is restarted, and needs long to become ready again.

mod rule;
mod times;

use crate::case::{Case, Stage};

pub const CASES: &[Case] = &[
    Case::new("slow-start-rule", rule::on_both_backends, "a leader hands over if its restarted app stays unready")
        .in_stage(Stage::Trials),
    Case::new("slow-start-times", times::in_each_install, "the outage after such a crash in each install")
        .in_stage(Stage::Idle)
        .soak_only(),
];
