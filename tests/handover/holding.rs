//! A replica that does not lead holds each request until a leader has accepted it.

use std::time::Duration;

use test_support::{
    Checker, Replica, ReplicaOptions, SOON, Server, assert_safe, boot_ms, eventually, figure, stays_true, wait_until,
};

use crate::callers::{Post, connect, kept_connection};
use crate::journal::Journal;
use crate::nodes::{lock, start_nodes};
use crate::pod::{Template, last_release};

#[test]
#[ignore = "needs go"]
fn nothing_is_sent_to_a_holder_that_is_stepping_down() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair();
    let (kept, mut slow) = (kept_connection(&a), Post::begin(&a, &a, 0));
    a.resign();
    let posts = [Post::send_on(kept, 0, 50_000), Post::send_on(connect(&b), 0, 50_000)];
    a.wait_until_held(1);
    b.wait_until_held(1);
    slow.send_body();
    slow.assert_served_by(&a);
    for mut post in posts {
        post.assert_served_by(&b);
    }
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn nothing_is_sent_to_a_leader_whose_app_is_down() {
    let (_nodes, [mut a, b]) = Template::DEFAULT.pair();
    a.app().kill();
    let mut post = Post::send_on(connect(&b), 0, 50_000);
    b.wait_until_held(1);
    a.restart_app();
    post.assert_served_by(&a);
    Journal::check_no_overlap([&a, &b]);
}

/// A successor with a low priority acquires the lock after the other replicas have seen it free. They would notice it
/// only at their next regular lock check, about half a TTL later.
#[test]
#[ignore = "needs go"]
fn a_held_request_triggers_lock_checks() {
    let template = Template { ttl: 8000, args: &["--priority", "low"], ..Template::DEFAULT };
    let (_nodes, [a, b]) = template.pair();
    let mut longest = 0;
    for (former, next) in [(&a, &b), (&b, &a), (&a, &b)] {
        former.resign();
        let sent = boot_ms();
        Post::send(former).assert_served_by(next);
        longest = longest.max(boot_ms() - sent);
        former.command(&["drain", "--undo"]);
    }
    assert!(longest < template.ttl / 4, "a request was held for {longest} ms");
    figure("proxy, a successor with a low priority", &format!("a request was held for at most {longest} ms"));
}

#[test]
#[ignore = "needs go"]
fn a_held_request_is_dropped_when_its_client_leaves() {
    for protocol in ["http", "tcp"] {
        let (nodes, pods) = Template { protocol: Some(protocol), ..Template::DEFAULT }.pair();
        nodes.iter().for_each(Server::stop);
        pods[0].sidecar.wait_for_message("stepped down", 1, SOON);
        for pod in &pods {
            let connections = [0, 10, 50_000].map(|size| match protocol {
                // An unread body hides the end of the connection from a proxy that only reads.
                "http" => Post::send_on(connect(pod), 0, size).into_connection(),
                // A `tcp` connection with unread data is delivered, although its client has closed it.
                _ => connect(pod),
            });
            pod.wait_until_held(3);
            drop(connections);
        }
        let mut patient = Post::send(&pods[0]);
        nodes.iter().for_each(Server::cont);
        assert_eq!(patient.response().status, 200);
        for pod in &pods {
            let abandoned = || pod.sidecar.metric("proxy_requests_total", &[("outcome", "abandoned")]);
            wait_until("three requests count as abandoned", SOON, || abandoned() == 3.0);
        }
        let journal =
            eventually("the app logs", SOON, || Some(Journal::read(&pods)).filter(|it| it.contains(&patient.id)));
        assert_eq!(journal.0.len(), 1, "{protocol}: {:?}", journal.0);
    }
}

#[test]
#[ignore = "needs go"]
fn without_a_leader_a_request_gets_503_after_the_hold_limit() {
    let template = Template { args: &["--stop-timeout", "1s"], ..Template::DEFAULT };
    let (_nodes, [a, b]) = template.pair();
    b.command(&["drain"]);
    a.resign();
    a.sidecar.wait_for_message("stepped down", 1, SOON);
    let sent = boot_ms();
    let mut post = Post::send(&a);
    let response = post.response();
    assert!(boot_ms() - sent >= template.ttl + 1000, "held for only {} ms", boot_ms() - sent);
    let headers = (response.header("redleader-error"), response.header("retry-after"));
    assert_eq!((response.status, headers), (503, (Some("no-leader"), Some("1"))));
    b.command(&["drain", "--undo"]);
    Post::send(&a).assert_served_by(&b);
    assert_safe!(!Journal::check([&a, &b]).contains(&post.id), "a request ran after its 503");
}

#[test]
#[ignore = "needs go"]
fn resign_to_moves_the_requests_to_the_named_replica() {
    let (nodes, [a, b]) = Template::DEFAULT.pair();
    // Without the reservation, its priority would make it lose.
    let c = Template { args: &["--priority", "low"], ..Template::DEFAULT }.start("c", &nodes.urls());
    c.wait_for_holder(&a);
    wait_until("all replicas subscribe", SOON, || nodes.listening(&lock()) == [3; 3]);
    let mut slow = Post::begin(&b, &a, 0);
    a.command(&["resign", "--to", "c"]);
    a.sidecar.wait_for_message("stepping down", 1, SOON);
    let posts = [&a, &b, &c].map(Post::send);
    slow.send_body();
    slow.assert_served_by(&a);
    for mut post in posts {
        post.assert_served_by(&c);
    }
    Journal::check_no_overlap([&a, &b, &c]);
}

#[test]
#[ignore = "needs go, release"]
fn a_sidecar_of_the_last_release_without_the_proxy_shares_an_election_with_it() {
    let (nodes, template) = (start_nodes(), Template::DEFAULT);
    let options = ReplicaOptions::new(&lock(), "old", &nodes.urls()).binary(last_release());
    let options = options.args(["--ttl", &format!("{}ms", template.ttl), "--node-timeout", "200ms"]);
    let first = options.clone().start();
    first.wait_elected(1, SOON);
    let new = template.start("new", &nodes.urls());
    let assert_rejected = |leader: &Replica| {
        new.sidecar.wait_for_holder(leader, SOON);
        let sent = boot_ms();
        let response = Post::send(&new).response();
        assert_eq!((response.status, response.header("redleader-error")), (503, Some("leader-without-proxy")));
        assert!(boot_ms() - sent < template.ttl + 10_000, "the request was held for the whole hold limit");
    };
    assert_rejected(&first);

    first.term();
    assert_eq!(first.wait_exit(SOON), 0);
    new.sidecar.wait_elected(1, SOON);
    let old = options.start();
    let served = Post::send(&new).assert_served_by(&new);
    stays_true("the old replica waits", Duration::from_millis(template.ttl * 3 / 2), || !old.leads());

    new.resign();
    old.wait_elected(1, SOON);
    new.command(&["drain", "--undo"]);
    assert_rejected(&old);

    old.kill9();
    new.sidecar.wait_elected(2, SOON);
    let again = Post::send(&new).assert_served_by(&new);
    Checker::check_replicas([&first, &old, &new.sidecar]);
    assert_eq!(Journal::read([&new]).0.iter().map(|it| &it.id).collect::<Vec<_>>(), [&served.id, &again.id]);
}
