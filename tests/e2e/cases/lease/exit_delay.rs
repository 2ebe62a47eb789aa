//! The order and times of a stopping replica's release and exit.

use crate::api_proxy::API_PORT;
use crate::cluster::Cluster;
use crate::lease_fixture::{LeaseFixture, Side};
use test_support::exit_delay::Stop;

pub fn every_stop(cluster: &Cluster) {
    let fixture = LeaseFixture::new(cluster, "lease-exit-delay");
    fixture.create_released();

    for stop in Stop::DELAYED.into_iter().chain(Stop::PROMPT) {
        stop.check(|identity| fixture.options(Side::Redleader, identity, API_PORT));
    }
}
