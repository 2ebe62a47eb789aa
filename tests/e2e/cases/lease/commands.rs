//! The subcommands, endpoints and errors with `--lease`.

use serde_json::{Value, json};

use crate::api_proxy::API_PORT;
use crate::cluster::Cluster;
use crate::lease_fixture::{LeaseFixture, Side};
use crate::release::LONG;
use test_support::wait::wait_until;
use test_support::{Account, LogLine, Output, Replica};

const NODE: &str = "lease lease-commands/my-app";

#[track_caller]
pub fn assert_output(output: &Output, code: i32, words: &[&str]) {
    // The commands wrap their lines.
    let text = format!("{}{}", output.stdout, output.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.code == code && words.iter().all(|word| text.contains(word)), "{words:?}: {output:?}");
    assert!(!text.contains("Redis"), "{text}");
}

fn lease(fixture: &LeaseFixture<'_>) -> Value {
    serde_json::from_str(&fixture.account.kubectl(&["get", "lease", Account::LEASE, "-o", "json"])).expect("JSON")
}

fn patch(fixture: &LeaseFixture<'_>, patch: &Value) {
    fixture.account.kubectl(&["patch", "lease", Account::LEASE, "--type=merge", "-p", &patch.to_string()]);
}

pub fn all(cluster: &Cluster) {
    let fixture = LeaseFixture::new(cluster, "lease-commands");
    assert_output(&fixture.command(&["status"]), 1, &["is new or was deleted"]);
    assert_eq!(fixture.account.kubectl(&["get", "leases", "-o", "name"]), "", "status writes nothing");
    let replica = |name| fixture.options(Side::Redleader, name, API_PORT).start();
    let a = replica("a");
    assert_output(&fixture.command(&["wait"]), 0, &["a"]);
    let [b, c] = ["b", "c"].map(replica);
    [&b, &c].iter().for_each(|standby| standby.wait_for_holder(&a, LONG));
    assert_output(&fixture.command(&["status"]), 0, &["lease-commands/my-app, renewed"]);
    assert_output(&fixture.command(&["doctor"]), 0, &[NODE]);
    assert_eq!(a.leader_json()["nodes"][0]["node"], NODE);
    assert_eq!(a.metric("node_up", &[("node", NODE)]), 1.0);
    assert!(!a.get("/").expect("the status page").body.contains("Redis"));
    // Concurrent cases use the same lock name and identities on this host, so one of them may have the instance lock.
    let is_expected = |line: &LogLine| line.text("level") == "INFO" || line.text("message") == "instance lock is taken";
    assert!(a.log().iter().all(is_expected), "{:?}", a.log());
    assert_eq!(job(&fixture), "", "a live holder keeps a job from running");
    handovers(&fixture, &a, &b, &c);
    drop([a, b, c]);
    dead_and_foreign_holders(&fixture);
    config_errors(&fixture);
}

/// Returns the output of a job that does not wait for another holder.
fn job(fixture: &LeaseFixture<'_>) -> String {
    let options = fixture.options(Side::Redleader, "job", API_PORT).args(["--wait-at-most", "0s"]);
    let job = options.child(["echo", "done"]).start();
    assert_eq!(job.wait_exit(LONG), 0);
    job.process().stdout().into_iter().map(|line| line.text).collect()
}

fn handovers(fixture: &LeaseFixture<'_>, a: &Replica, b: &Replica, c: &Replica) {
    patch(fixture, &json!({"metadata": {"labels": {"team": "a"}}}));
    assert_output(&a.command(&["resign", "--to", "c"]), 0, &[]);
    let token = c.wait_elected(1, LONG).number("token").expect("a token");
    let now = lease(fixture);
    assert!(now["spec"]["holderIdentity"].as_str().is_some_and(|holder| holder.starts_with("c:")), "{now}");
    assert_eq!(now["metadata"]["annotations"]["redleader.dev/token"], token.to_string());
    assert_eq!(now["metadata"]["labels"]["team"], "a", "labels from other writers are kept");
    assert_output(&a.command(&["drain"]), 0, &[]);
    c.term();
    b.wait_elected(1, LONG);
    assert_eq!(a.logged("elected").len(), 1);
}

fn dead_and_foreign_holders(fixture: &LeaseFixture<'_>) {
    wait_until("status reports no leader", LONG, || fixture.command(&["status"]).code == 1);
    assert_output(&fixture.command(&["wait", "--timeout", "1s"]), 1, &[]);
    assert_eq!(job(fixture), "done", "a dead holder does not block a job");
    let _client_go = fixture.start(Side::ClientGo, "theirs", &[]);
    fixture.working();
    assert_output(&fixture.command(&["status"]), 0, &["theirs (not redleader)"]);
    assert_output(&fixture.command(&["doctor", "--ttl", "1m"]), 1, &["client-go up to v0.26"]);
}

fn config_errors(fixture: &LeaseFixture<'_>) {
    patch(fixture, &json!({"metadata": {"annotations": {"redleader.dev/lock": "another"}}}));
    assert_output(&fixture.command(&["run", "--listen", "off"]), 64, &["--lease", "name another"]);
    assert_output(&fixture.command(&["doctor"]), 64, &["mirrors another lock"]);
    fixture.account.kubectl(&["delete", "rolebinding", Account::LEASE]);
    assert_output(&fixture.command(&["doctor"]), 64, &["watch", "add to its Role"]);
    let without = fixture.options(Side::Redleader, "without", API_PORT).start();
    without.wait_for_log("the missing permissions", LONG, |line| line.message().starts_with("rights are missing"));
    wait_until("/readyz reports the reason", LONG, || without.readyz().1.contains("grant get, watch"));
}
