//! The consumer of examples/singleton, with sidecars that elect on a Lease.

use crate::api_proxy::{ApiFault, ApiProxy};
use crate::cluster::Cluster;
use crate::lease_fixture::{LeaseFixture, Side, next_port};
use crate::release::LONG;
use test_support::singleton::{Fault, Queue, Trial};

pub fn every_fault(cluster: &Cluster) {
    let fixture = LeaseFixture::new(cluster, "lease-consumer");
    let port = next_port();
    let proxy = ApiProxy::open(cluster, port);
    let queue = Queue::start();
    let sidecar = |name: &str| fixture.options(Side::Redleader, name, port);
    let mut trial = Trial::start("examples/singleton/consumer.py", queue.env(), sidecar);

    for fault in Fault::ALL {
        trial.inject(fault);
    }
    trial.stall_backend(fixture.ttl, |is_stalled| {
        proxy.set(if is_stalled { ApiFault::Stalled(LONG) } else { ApiFault::None });
    });

    trial.assert_correct("the example consumer on a Lease");
    queue.drain(&trial);
}
