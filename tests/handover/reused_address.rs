//! Two workloads on separate backends can have the same lock name and identities, as equal StatefulSets in two
//! namespaces do. When a leader dies, the other workload's leader may get its IP address.

use std::path::PathBuf;
use std::time::Duration;

use test_support::wait::within;
use test_support::{SOON, Server, assert_safe, binary};

use crate::callers::Post;
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::{Ports, Template, last_release};

/// The time in which a held request calls the last known holder several times.
const SEVERAL_CALLS: Duration = Duration::from_secs(1);

#[test]
#[ignore = "needs go"]
fn another_workloads_leader_at_the_holders_address_gets_no_request() {
    replace_the_leader_with_another_workloads(binary());
}

#[test]
#[ignore = "needs go, release"]
fn another_workloads_leader_of_the_last_release_gets_no_request() {
    replace_the_leader_with_another_workloads(last_release());
}

fn replace_the_leader_with_another_workloads(other_binary: PathBuf) {
    let template = Template::DEFAULT;
    let other_nodes = start_nodes();
    let (nodes, [leader, standby]) = template.pair();
    let own_token = Post::send(&standby).assert_served_by(&leader).token;

    // Without its Redis nodes, the standby keeps calling the dead leader's address for as long as the test needs.
    nodes.iter().for_each(Server::stop);
    leader.sidecar.kill9();
    let replica = template.replica(leader.sidecar.identity(), &other_nodes.urls()).binary(other_binary);
    let other = template.start_with(replica, Ports::with_peer_address_of(&leader));
    other.sidecar.wait_elected(1, SOON);
    let other_token = Post::send(&other).assert_served_by(&other).token;
    assert!(other_token > own_token, "the other leader must look like a later leadership of the dead one");

    let mut post = Post::send(&standby);
    let is_misrouted = || Journal::read([&other]).contains(&post.id);
    let misrouted = within(SEVERAL_CALLS, || is_misrouted().then_some(()));
    assert_safe!(misrouted.is_none(), "the other workload executed the request");
    standby.wait_until_held(1);

    nodes.iter().for_each(Server::cont);
    post.assert_served_by(&standby);
    assert_safe!(!Journal::read([&other]).contains(&post.id), "the other workload executed the request too");
    Journal::check([&leader, &standby]);
}
