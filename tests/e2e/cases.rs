//! The list of all cases.

mod adopted_claims;
mod api;
mod argocd;
mod broken_apps;
mod chart_safety;
mod chart_values;
mod client_address;
mod component;
mod dead_watch;
mod deletions;
mod delivery;
mod dns;
mod downtimes;
mod events;
mod failed_installs;
mod from_last_release;
mod gated;
mod helpers;
mod image;
mod inject;
mod injector;
mod install;
mod kept_connections;
mod kinds;
pub mod lease;
mod migrations;
mod mode_all;
mod monitoring_charts;
mod network;
mod nodes;
mod operations;
mod outages;
mod own_objects;
mod partitions;
mod planned_handover;
mod policies;
mod policy_installs;
mod proxy;
mod proxy_rendering;
mod published;
mod published_access;
mod published_flips;
mod published_secrets;
mod rbac;
mod recipes;
mod rendering;
mod route_rendering;
mod sidecar_restarts;
mod slow_routing;
mod slow_start;
mod standard_alerts;
mod start_order;
mod stay_ready;
mod stuck_pods;
mod tools;
mod tutorial;
mod typed_values;
mod unreachable;
mod upgrades;
mod value_rules;
mod worker;
mod wrapped_probes;
mod zones;

use crate::case::Case;

/// Returns all cases in start order. Files with slow cases come first, so that none runs alone at the end.
pub fn all() -> Vec<Case> {
    [
        upgrades::CASES,
        mode_all::CASES,
        planned_handover::CASES,
        argocd::CASES,
        delivery::CASES,
        dead_watch::CASES,
        gated::CASES,
        stay_ready::CASES,
        unreachable::CASES,
        operations::CASES,
        inject::CASES,
        recipes::CASES,
        worker::CASES,
        migrations::CASES,
        proxy::CASES,
        rbac::CASES,
        outages::CASES,
        events::CASES,
        from_last_release::CASES,
        sidecar_restarts::CASES,
        slow_start::CASES,
        lease::CASES,
        broken_apps::CASES,
        wrapped_probes::CASES,
        api::CASES,
        chart_safety::CASES,
        client_address::CASES,
        component::CASES,
        kinds::CASES,
        kept_connections::CASES,
        deletions::CASES,
        downtimes::CASES,
        helpers::CASES,
        slow_routing::CASES,
        dns::CASES,
        standard_alerts::CASES,
        start_order::CASES,
        chart_values::CASES,
        typed_values::CASES,
        value_rules::CASES,
        partitions::CASES,
        image::CASES,
        injector::CASES,
        install::CASES,
        failed_installs::CASES,
        monitoring_charts::CASES,
        network::CASES,
        nodes::CASES,
        policies::CASES,
        policy_installs::CASES,
        proxy_rendering::CASES,
        published::CASES,
        published_access::CASES,
        published_flips::CASES,
        published_secrets::CASES,
        stuck_pods::CASES,
        rendering::CASES,
        route_rendering::CASES,
        adopted_claims::CASES,
        own_objects::CASES,
        tools::CASES,
        tutorial::CASES,
        zones::CASES,
    ]
    .into_iter()
    .flatten()
    .copied()
    .collect()
}
