//! What is shown.

mod api;
mod broken_apps;
mod chart_safety;
mod chart_values;
mod component;
mod cut;
mod dns;
mod events;
mod from_last_release;
mod image;
mod injector;
mod install;
mod kinds;
mod mishaps;
mod monitoring_charts;
mod network;
mod nodes;
mod outages;
mod policies;
mod published;
mod published_access;
mod published_flips;
mod published_secrets;
mod remains;
mod rendering;
mod rights;
mod standard_alerts;
mod start_order;
mod typed_values;
mod tools;
mod upgrades;
mod zones;

use crate::row::Row;

/// Every row, in the order in which they are begun: files with long ones first, so that none is left over at the end.
pub fn all() -> Vec<Row> {
    [
        upgrades::ROWS,
        rights::ROWS,
        outages::ROWS,
        events::ROWS,
        from_last_release::ROWS,
        broken_apps::ROWS,
        api::ROWS,
        chart_safety::ROWS,
        component::ROWS,
        kinds::ROWS,
        dns::ROWS,
        standard_alerts::ROWS,
        start_order::ROWS,
        chart_values::ROWS,
        typed_values::ROWS,
        cut::ROWS,
        image::ROWS,
        injector::ROWS,
        install::ROWS,
        mishaps::ROWS,
        monitoring_charts::ROWS,
        network::ROWS,
        nodes::ROWS,
        policies::ROWS,
        published::ROWS,
        published_access::ROWS,
        published_flips::ROWS,
        published_secrets::ROWS,
        remains::ROWS,
        rendering::ROWS,
        tools::ROWS,
        zones::ROWS,
    ]
    .into_iter()
    .flatten()
    .copied()
    .collect()
}
