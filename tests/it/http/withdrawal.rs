//! An app that withdraws its promise lets a successor start at once, and no other message does (protocol rule 27).

use test_support::{LONG, Replica, Servers, boot_ms};

use super::validity::{WAITING, assert_elected_after, options, report, with_standby};

const SECRET: &str = "e1b5c0de-7a5c-4e1f";

/// The answer to a request for a validity.
struct Promise {
    token: u64,
    until: u64,
}

fn promise(leader: &Replica, query: &str) -> Promise {
    let report = report(leader, &format!("/leader?{query}"));
    Promise { token: report["token"].as_u64().unwrap(), until: report["validUntilBootMs"].as_u64().unwrap() }
}

fn withdraw(replica: &Replica, secret: &str, token: u64) {
    let path = format!("/leader/done?promise={secret}&token={token}");
    assert_eq!(replica.connect().unwrap().request("POST", &path, "").unwrap().status, 204);
}

fn resign(leader: &Replica) {
    assert_eq!(leader.command(&["resign", "--timeout", "0s"]).code, 0);
}

#[test]
#[ignore = "needs redis"]
fn a_successor_is_elected_before_a_withdrawn_promise_would_have_ended() {
    let nodes = Servers::start(1);
    let (leader, standby) = with_standby(&nodes, options(&nodes, "leader").args(["--log-level", "debug"]));
    leader.wait_for_extend(LONG);
    let promise = promise(&leader, &format!("promise={SECRET}"));

    leader.term();
    assert!(leader.wait_for_message(WAITING, 1, LONG).text("reason").contains("has not yet withdrawn its promise"));
    assert!(leader.readyz().1.contains("has not yet withdrawn its promise"));
    withdraw(&leader, SECRET, promise.token);

    assert!(standby.wait_elected(1, LONG).at() < promise.until);
    assert_eq!(leader.wait_exit(LONG), 0);
    assert!(leader.process().stderr().iter().all(|line| !line.text.contains(SECRET)), "the log has the secret");
}

#[test]
#[ignore = "needs redis"]
fn a_promise_that_is_withdrawn_before_the_step_down_delays_nothing() {
    let nodes = Servers::start(1);
    let (leader, standby) = with_standby(&nodes, options(&nodes, "leader"));
    withdraw(&leader, SECRET, promise(&leader, &format!("promise={SECRET}")).token);
    assert!(leader.leads(), "a withdrawal is no resignation");

    leader.term();
    standby.wait_elected(1, LONG);
    assert!(leader.logged(WAITING).is_empty());
}

#[test]
#[ignore = "needs redis"]
fn a_forged_or_outdated_withdrawal_ends_no_promise() {
    let nodes = Servers::start(1);
    let (leader, standby) = with_standby(&nodes, options(&nodes, "leader"));
    let promise = promise(&leader, &format!("promise={SECRET}"));

    resign(&leader);
    withdraw(&leader, "another-secret-of-an-app", promise.token);
    withdraw(&leader, SECRET, promise.token - 1);
    withdraw(&standby, SECRET, promise.token);
    assert_elected_after(&standby, promise.until);
}

#[test]
#[ignore = "needs redis"]
fn a_withdrawal_leaves_the_shorter_promise_of_a_check() {
    let nodes = Servers::start(1);
    let (leader, standby) = with_standby(&nodes, options(&nodes, "leader"));
    leader.wait_for_extend(LONG);
    let task = promise(&leader, &format!("promise={SECRET}"));
    let check = promise(&leader, "for=1s");
    assert!(boot_ms() < check.until && check.until < task.until);

    withdraw(&leader, SECRET, task.token);
    leader.term();
    assert_elected_after(&standby, check.until);
}

#[test]
#[ignore = "needs redis"]
fn the_requests_of_the_reference_work_as_printed() {
    let nodes = Servers::start(1);
    let leader = options(&nodes, "leader").start();
    let token = leader.wait_elected(1, LONG).number("token").unwrap();

    let page = std::fs::read_to_string("docs/reference/http.md").unwrap();
    let requests = page.lines().filter_map(|line| line.split_once(" /leader"));
    let mut outcomes = Vec::new();
    for (method, rest) in requests.filter(|(method, _)| ["GET", "POST"].contains(method)) {
        let path = format!("/leader{rest}").replace("SECRET", SECRET).replace("TOKEN", &token.to_string());
        let status = leader.connect().unwrap().request(method, &path, "").unwrap().status;
        outcomes.push((status, leader.optional_metric("work_running", &[("work", "outbox")]).is_some()));
    }
    assert_eq!(outcomes, [(200, false), (204, false), (200, false), (200, true), (204, false)]);
}
