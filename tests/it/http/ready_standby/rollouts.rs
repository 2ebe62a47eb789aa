//! Rollouts in which the old or the new revision is faulty.

use test_support::{LONG, let_time_pass};

use super::*;

/// The time for which a leader serves before it hands over to another revision.
const SERVES: Duration = Duration::from_secs(30);

#[test]
#[ignore = "needs redis"]
fn a_broken_revision_that_wins_hands_over_within_its_app_grace() {
    let nodes = Servers::start(1);
    let working = App::start(&["/ready"]);
    let unready = App::start(&[]);
    let closed = test_support::Port::claim();
    let closed_port = closed.number().to_string();
    let old = working.sidecar(&nodes, "old").args(["--revision=old"]).start();
    old.wait_elected(1, SLOW);

    let probe = unready.probe("/ready", 0);
    for (round, app) in [["--app-detect", &closed_port], ["--app-readiness-probe", &probe]].into_iter().enumerate() {
        let options = ReplicaOptions::new("probed", "new", &nodes.urls()).env("REDLEADER_APP_DETECT", "on");
        let new = options.args(["--ttl=3s", "--app-grace=10m", "--revision=new"]).args(app).start();
        new.wait_for_message("app not detected", 1, SLOW);
        new.wait_for_holder(&old, SLOW);

        old.command(&["resign", "--for=3s"]);
        let elected = new.wait_elected(1, SLOW);
        let returned = old.wait_elected(round + 2, SLOW);
        assert!(returned.at() - elected.at() >= 3000);
        assert_eq!(new.wait_for_message("handing over to a ready standby", 1, SLOW).text("cause"), "app-unready");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_standby_is_not_ready_while_the_kubelet_would_fail_its_probe() {
    let nodes = Servers::start(1);
    let app = App::start(&["/ready", "/cut", "/briefly"]);
    let start = |identity: &str, flag: &str, path: &str| {
        let get = json!({"port": app.port, "path": path});
        let probe = json!({"httpGet": get, "periodSeconds": 1, "failureThreshold": 600, "initialDelaySeconds": 8});
        let replica = without_probes(&nodes.urls(), identity).args([flag, &probe.to_string()]).start();
        replica.wait_for_message("app detected", 1, SLOW);
        replica
    };
    let leader = start("leader", "--app-readiness-probe", "/cut");
    leader.wait_elected(1, SLOW);
    let flags = ["--app-readiness-probe", "--app-startup-probe"];
    let cut = flags.map(|flag| start(&format!("cut{flag}"), flag, "/cut"));
    let brief = flags.map(|flag| start(&format!("brief{flag}"), flag, "/briefly"));
    app.pass(&["/ready", "/cut"]);

    // This one starts last, so the times of the others have passed when it is ready.
    wait_until_ready(&nodes, &start("working", "--app-readiness-probe", "/ready"));
    let ready = cut.iter().chain(&brief).filter(|standby| is_ready(&nodes, standby));
    assert_eq!(Vec::from_iter(ready.map(Replica::identity)), [""; 0]);
    assert!(is_ready(&nodes, &leader), "only the status counts for a leader");

    app.pass(&["/cut", "/briefly"]);
    for standby in &brief {
        wait_until_ready(&nodes, standby);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_rollout_replaces_a_leader_whose_probe_fails_now_and_then() {
    let nodes = Servers::start(1);
    let [flaky, working] = [(); 2].map(|()| App::start(&["/ready"]));
    let old = flaky.sidecar(&nodes, "old").args(["--revision=old", "--app-ready-failures=100"]).start();
    old.wait_elected(1, SLOW);
    let new = working.sidecar(&nodes, "new").args(["--revision=new"]).start();

    let mut failures = 0;
    wait_until("the new revision leads", LONG, || {
        failures += 1;
        flaky.pass(&[]);
        old.wait_for_message("app not detected", failures, SLOW);
        flaky.pass(&["/ready"]);
        let_time_pass("the probe passes", Duration::from_secs(8));
        new.leads()
    });
    assert_eq!(old.wait_for_message("handing over to a ready standby", 1, SLOW).text("cause"), "rollout");
}

#[test]
#[ignore = "needs redis"]
fn a_rollout_skips_a_revision_whose_user_may_not_write() {
    let nodes = Servers::start(1);
    let app = App::start(&["/ready"]);
    let old = app.sidecar(&nodes, "old").args(["--revision=old"]).start();
    old.wait_elected(1, SLOW);
    nodes[0].cli(&["ACL", "SETUSER", "reader", "on", ">secret", "~*", "&*", "+@all", "-set"]);
    let reader = app.sidecar(&nodes, "new").args(["--revision=new", "--redis-username=reader"]);
    let _new = reader.env("REDLEADER_REDIS_PASSWORD", "secret").start();

    old.wait_elected(2, LONG);
    stays_true("the next handover waits for a minute", SERVES * 3 / 2, || old.leads());
    assert_eq!(old.wait_for_message("rollouts skip a revision", 1, SLOW).text("revision"), "new");
}
