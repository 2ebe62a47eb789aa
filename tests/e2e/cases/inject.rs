//! `redleader inject` on running workloads, with the commands of docs/guides/existing-workloads.md.

mod adoption;
mod changes;
mod crashes;
mod drain;
mod drift;
mod helm;
mod scrape;
mod server;
pub mod shell;
mod slow_stop;
mod subject;
mod twins;
mod upgrade;

use super::recipes::apps::App;
use crate::case::{Case, Stage};
use helm::Helm;
use slow_stop::Kind;

pub const CASES: &[Case] = &[
    Case::new(
        "inject-pushgateway",
        adoption::pushgateway,
        "a running Pushgateway is adopted with its data, fails no request in a handover, and fails over when it hangs",
    )
    .soak_only(),
    Case::new(
        "inject-crashes",
        crashes::with_a_standby,
        "an app that starts only once in a container survives crashes and resignations, which the kubelet counts",
    )
    .soak_only(),
    Case::new(
        "inject-crashes-alone",
        crashes::without_a_standby,
        "one replica recovers from a crash within one TTL and the routing delay of a single pod",
    )
    .soak_only(),
    Case::new(
        "inject-upgrade-lease",
        upgrade::on_a_lease,
        "on a Lease, an upgrade from the last release's output and the way back fail no request",
    )
    .soak_only(),
    Case::new(
        "inject-upgrade-redis",
        upgrade::on_redis_nodes,
        "on Redis nodes, an upgrade from the last release's output and the way back fail no request",
    )
    .soak_only(),
    Case::new(
        "inject-changes",
        changes::kind_and_backend,
        "the everyday commands work, and a change of the kind or of the backend never runs two instances",
    )
    .soak_only(),
    Case::new(
        "inject-drain",
        drain::under_a_budget,
        "a drain finishes under a PodDisruptionBudget with maxUnavailable 1, for both kinds on a ReadWriteOnce claim",
    )
    .in_stage(Stage::Reboot)
    .soak_only(),
    Case::new(
        "inject-twins",
        twins::compare,
        "on Redis nodes, an injected app fails no more requests than its single pod in any of eight events",
    )
    .in_stage(Stage::Reboot)
    .soak_only(),
    Case::new(
        "inject-scrape",
        scrape::under_a_network_policy,
        "Prometheus scrapes an isolated app as the guide says, and the dashboard has its holder and extend latency",
    )
    .in_stage(Stage::Policies)
    .soak_only(),
    Case::new(
        "inject-node-red",
        adoption::node_red,
        "Node-RED under dumb-init is adopted on Redis nodes, fails no request in a handover, and survives a hang",
    )
    .after_installing(|| drop(App::NodeRed.install()))
    .soak_only(),
    Case::new(
        "inject-deployment",
        |cluster| slow_stop::install_and_remove(cluster, "inject-deployment", Kind::Deployment),
        "a Deployment's app that needs 20 s to stop never runs twice at the first install or at removal",
    ),
    Case::new(
        "inject-statefulset",
        |cluster| slow_stop::install_and_remove(cluster, "inject-statefulset", Kind::StatefulSet),
        "a StatefulSet's app that needs 20 s to stop never runs twice at the first install or at removal",
    )
    .soak_only(),
    Case::new(
        "inject-helm-plugin",
        helm::briefly,
        "Helm 4 shows the plugin's errors, adopts and tests a release, and rolls back without a second instance",
    )
    .soak_only(),
    Case::new(
        "inject-helm-4",
        |cluster| helm::in_full(cluster, "inject-helm-4", Helm::Four),
        "Helm 4 installs, upgrades, tests, rolls back and uninstalls with the guide's commands",
    )
    .soak_only(),
    Case::new(
        "inject-helm-3",
        |cluster| helm::in_full(cluster, "inject-helm-3", Helm::Three),
        "Helm 3 installs, upgrades, tests, rolls back and uninstalls with the guide's commands",
    )
    .soak_only(),
];
