//! A rolling upgrade on Redis nodes. `tests/e2e` has the same on a Lease.

use test_support::binary;

use crate::nodes::start_nodes;
use crate::pod::{Ports, Template, last_release};
use crate::rollout::{Version, there_and_back};

#[test]
#[ignore = "needs go, release"]
fn a_rollout_from_the_last_release_and_back_fails_no_request() {
    let template = Template::LONG_TTL;
    let nodes = start_nodes();
    there_and_back("Redis nodes", &|identity, version| {
        let binary = match version {
            Version::LastRelease => last_release(),
            Version::Current => binary(),
        };
        template.start_with(template.replica(identity, &nodes.urls()).binary(binary), Ports::claim())
    });
}
