//! The work that a planned handover lets finish, and the outages that this costs.

mod job_clients;
pub mod job_images;
mod jobs;
pub mod outages;
pub mod own_values;
mod upgrades;

use super::mode_all::django;
use crate::case::{Case, Stage};
use crate::cluster::Cluster;

pub const CASES: &[Case] = &[
    Case::new(
        "finish-default",
        jobs::by_default,
        "a job of 20 s finishes at each handover, and no request waits for it",
    )
    .after_installing(django::install)
    .in_stage(Stage::Idle)
    .soak_only(),
    Case::new("finish-all", jobs::in_mode_all, "the same holds in mode all")
        .after_installing(django::install)
        .in_stage(Stage::Idle)
        .soak_only(),
    Case::new("finish-stay", jobs::with_gated, "it also holds with the value `gated`")
        .after_installing(django::install)
        .in_stage(Stage::Idle)
        .soak_only(),
    Case::new("finish-gated", jobs::in_gated_pods, "with the four separate values, the app stops right after its job")
        .after_installing(django::install)
        .soak_only(),
    Case::new("finish-ingress", jobs::behind_an_ingress, "only a route to the leader's Service fails during the wait")
        .after_installing(django::install)
        .soak_only(),
    Case::new("finish-gated-write", outages::gated_write, "a long POST finishes, and gated pods refuse until then")
        .soak_only(),
    Case::new("finish-graceful", outages::graceful_app, "an app that gets SIGTERM early keeps its POST").soak_only(),
    Case::new("finish-hung", outages::hung_pod, "a hung app's failed probe ends the wait for its POST").soak_only(),
    with_django("own-hooks-default", own_values::hooks_by_default, "a job finishes despite a sleep and a helper"),
    with_django("own-hooks-gated", own_values::hooks_with_gated, "the same holds with the value `gated`"),
    with_django("own-period", own_values::period, "a period of 120 s lets a job of 45 s finish"),
    with_django("own-worker", own_values::worker, "so does finishTimeout alone in a worker"),
    with_django("outlast-default", upgrades::by_default, "only a good upgrade passes while a job outlasts the hook"),
    with_django("outlast-gated", upgrades::with_gated, "the same holds with the value `gated`"),
    with_django("outlast-worker", upgrades::of_a_worker, "the same holds for a worker"),
    with_django("outlast-lease", upgrades::on_a_lease, "the same holds on a Lease"),
    with_django("outlast-wrapped", upgrades::of_a_broken_wrapped_app, "a broken wrapped app never passes that way"),
    with_frameworks(
        "spring-default",
        job_clients::spring_by_default,
        "a @Scheduled job finishes while short tasks go on",
    ),
    with_frameworks("spring-all", job_clients::spring_in_mode_all, "the same holds in mode all"),
    with_frameworks("nest-all", job_clients::nest_in_mode_all, "the same holds for NestJS"),
    with_frameworks("croner-all", job_clients::croner_in_mode_all, "the same holds for croner"),
];

const fn with_frameworks(name: &'static str, run: fn(&Cluster), description: &'static str) -> Case {
    Case::new(name, run, description).after_installing(job_images::install).soak_only()
}

const fn with_django(name: &'static str, run: fn(&Cluster), description: &'static str) -> Case {
    Case::new(name, run, description).after_installing(django::install).soak_only()
}
