//! The page shows an unknown state as unknown, and never as live or as a lock without a leader.

use std::time::Duration;

use serde_json::json;
use test_support::{
    Browser, Data, FakeApiFault, FakeKubernetes, Page, Replica, ReplicaOptions, SLOW, Servers, Timers, boot_ms, figure,
    lease_path, stays_true, wait_until, with_timers_from,
};

use super::{LIGHT, open, replicas, save_screenshot, shows};

const SILENT: &str = "Leader unknown: this replica does not answer";
const CANNOT_TELL: &str = "Leader unknown: this replica cannot tell who leads";

/// Starts a leader and then its standby.
fn pair(options: impl Fn(&str) -> ReplicaOptions) -> [Replica; 2] {
    let leader = options("app-0").start();
    leader.wait_elected(1, SLOW);
    let standby = options("app-1").start();
    standby.wait_for_holder(&leader, SLOW);
    [leader, standby]
}

/// Opens the page in a background tab and in a foreground tab.
fn two_tabs<'a>(browser: &'a Browser, replica: &Replica) -> [Page<'a>; 2] {
    let tabs = [open(browser, LIGHT, replica), open(browser, LIGHT, replica)];
    shows_visibility(&tabs[0], "hidden");
    shows_visibility(&tabs[1], "visible");
    tabs
}

fn shows_visibility(page: &Page<'_>, state: &str) {
    wait_until(&format!("the tab is {state}"), SLOW, || page.evaluate("document.visibilityState") == state);
}

fn colour(page: &Page<'_>, selector: &str) -> String {
    page.evaluate(&format!("getComputedStyle(document.querySelector({selector:?})).color")).to_string()
}

/// Starts a fake API server with a Lease that another elector holds for this many seconds.
fn api_with_lease(holder: &str, seconds: u32) -> FakeKubernetes {
    let api = FakeKubernetes::start();
    let lease = json!({
        "kind": "Lease", "apiVersion": "coordination.k8s.io/v1",
        "metadata": {"name": "orders", "namespace": "team-a", "uid": "uid-of-orders"},
        "spec": {"holderIdentity": holder, "leaseDurationSeconds": seconds, "renewTime": "2026-01-01T00:00:00.000000Z"},
    });
    api.put(&lease_path("orders"), lease);
    api
}

fn on_lease(api: &FakeKubernetes, timers: Timers, pod: &str) -> ReplicaOptions {
    api.in_pod(pod, timers.replica("orders", pod, &[]).args(["--lease", "orders"]))
}

fn assert_unknown_after_signals(backend: &str, timers: Timers, [leader, standby]: [Replica; 2]) {
    let browser = Browser::start();
    // A standby's page counts down the key's TTL. It then waits 1 s for a lock check, and Chromium delays the timers of
    // a background tab by up to 1 s.
    for (role, replica, validity) in [("standby", &standby, timers.ttl), ("leader", &leader, timers.valid)] {
        let tabs = two_tabs(&browser, replica);
        let assert_unknown_after = |signal: &str, send: &dyn Fn()| {
            tabs.iter().for_each(|tab| shows(tab, "#who", "app-0 leads"));
            let sent = boot_ms();
            send();
            tabs.iter().for_each(|tab| shows(tab, "title", SILENT));
            let (what, took) =
                (format!("status page of a {role} on {backend}: unknown after {signal}"), boot_ms() - sent);
            timers.assert_within(&what, took, validity + 2000);
            figure(&what, &format!("{took} ms, at a TTL of {} ms", timers.ttl));
            for tab in &tabs {
                assert_eq!(tab.text("#who"), SILENT);
                assert_eq!(colour(tab, "#who"), colour(tab, "footer"), "the page is not grey");
                let visible = tab.evaluate("document.body.innerText").to_string();
                for claim in ["Live", "Confirmed", "Holds the lock", "ready to take over", "granted", "Latency", " ago"]
                {
                    assert!(!visible.contains(claim), "{claim}: {visible}");
                }
            }
        };
        assert_unknown_after("SIGSTOP", &|| replica.stop());
        assert_eq!(tabs[1].inaccessible(), Vec::<String>::new());
        save_screenshot("status-silent.png", &tabs[1].screenshot());
        replica.cont();
        tabs.iter().for_each(|tab| shows(tab, "#live", "Live"));
        assert_unknown_after("kill -9", &|| _ = replica.kill9());
    }
}

#[test]
#[ignore = "needs chromium"]
fn the_page_of_a_stopped_or_killed_replica_says_unknown() {
    with_timers_from(2000, |timers| {
        let servers = Servers::start(3);
        let replicas = pair(|identity| timers.replica("orders", identity, &servers.urls()));
        assert_unknown_after_signals("Redis nodes", timers, replicas);
    });
}

#[test]
#[ignore = "needs chromium, namespaces"]
fn the_page_of_a_stopped_or_killed_replica_says_unknown_on_a_fake_kubernetes_lease() {
    with_timers_from(5000, |timers| {
        let api = api_with_lease("", 1);
        assert_unknown_after_signals("a Lease", timers, pair(|pod| on_lease(&api, timers, pod)));
    });
}

/// With extends this rare, the key that a standby saw is often due to expire before its next lock check.
#[test]
#[ignore = "needs chromium"]
fn a_healthy_idle_page_never_changes_its_leader_and_keeps_selected_text() {
    let servers = Servers::start(3);
    let args = ["--ttl", "8s", "--renew-every", "4500ms", "--node-timeout", "800ms"];
    let replicas = pair(|identity| ReplicaOptions::new("orders", identity, &servers.urls()).args(args));
    let browser = Browser::start();
    let tabs = [&replicas[0], &replicas[1], &replicas[0]].map(|replica| open(&browser, LIGHT, replica));
    for tab in &tabs {
        shows(tab, "#who", "app-0 leads");
        tab.evaluate(
            "window.titles = new Set([document.title]); getSelection().selectAllChildren(document.querySelector('#who')); \
             new MutationObserver(() => titles.add(document.title)).observe(document.head, {childList: true, subtree: true})",
        );
    }
    let is_steady = |tab: &Page<'_>| tab.evaluate("[...titles]") == json!(["app-0 leads - Lock orders"]);
    stays_true("every tab names the leader for two TTLs", Duration::from_secs(16), || tabs.iter().all(is_steady));
    assert_eq!(tabs[2].evaluate("getSelection().toString().trim()"), "app-0 leads");
}

#[test]
#[ignore = "needs chromium"]
fn the_page_shows_the_loss_and_the_recovery_of_redis_nodes() {
    let mut servers = Servers::start(3);
    let replicas = replicas(&servers);
    let leader = super::leader(&replicas);
    let standby = replicas.iter().find(|replica| replica.pid() != leader.pid()).unwrap();
    let browser = Browser::start();
    let tabs = [leader, standby].map(|replica| open(&browser, LIGHT, replica));
    let all_show = |selector: &str, text: &str| tabs.iter().for_each(|tab| shows(tab, selector, text));
    all_show("#backend .good", "Healthy");
    shows(&tabs[1], "#replica .good", "Standby, ready to take over");

    servers[0].kill();
    all_show("#backend .warn", "No failure to spare");
    all_show("#history .bad", &format!("{} became unavailable", servers[0].address()));
    assert_ne!(colour(&tabs[1], "#backend .badge"), colour(&tabs[1], "#who strong"));
    let latency = |row: usize| tabs[1].text(&format!("#backend tbody tr:nth-child({row}) td:last-child"));
    assert!(latency(1) == "-" && latency(2).ends_with(" ms"), "{}", tabs[1].text("#backend"));

    servers[1].kill();
    all_show("#who", CANNOT_TELL);
    all_show("#backend .bad", "No quorum");
    all_show("#replica .warn", "not ready to take over");
    assert_eq!(tabs[1].inaccessible(), Vec::<String>::new());
    save_screenshot("status-no-quorum.png", &tabs[1].screenshot());

    // With a quorum of free nodes and no candidate, it is known that nobody leads.
    replicas.iter().for_each(|replica| assert_eq!(replica.command(&["drain"]).code, 0));
    servers[0].start_again(Data::Lost);
    all_show("#history .good", &format!("{} is available again", servers[0].address()));
    all_show("#who", "In quarantine");
    all_show("#who", "nobody leads");
    all_show("#replica .warn", "not ready to take over");
    all_show("#history time", " s ago");
}

#[test]
#[ignore = "needs chromium"]
fn redis_nodes_that_never_had_a_spare_are_healthy() {
    let browser = Browser::start();
    for count in [1, 2] {
        let servers = Servers::start(count);
        let replica = ReplicaOptions::new("orders", "app-0", &servers.urls()).args(["--ttl", "2s"]).start();
        shows(&open(&browser, LIGHT, &replica), "#backend .good", "Healthy");
    }
}

#[test]
#[ignore = "needs chromium, namespaces"]
fn the_page_names_another_elector_and_shows_an_outage_on_a_fake_kubernetes_lease() {
    with_timers_from(5000, |timers| {
        let api = api_with_lease("<b>old</b>_3f2a", 600);
        let replica = on_lease(&api, timers, "app-0").start();
        let browser = Browser::start();
        let page = open(&browser, LIGHT, &replica);
        let shows = |selector: &str, text: &str| {
            shows(&page, selector, text);
            let all = page.text("main").to_lowercase();
            assert!(!["redis", "quorum", "vote", "spare"].iter().any(|word| all.contains(word)), "{all}");
        };
        shows("#who", "Held by another elector: <b>old</b>_3f2a");
        api.edit(&lease_path("orders"), |lease| lease["spec"]["leaseDurationSeconds"] = json!(1));
        api.edit(&lease_path("orders"), |lease| lease["spec"]["holderIdentity"] = json!(""));
        shows("#who", "app-0 leads");
        shows("#backend .good", "Available");

        api.set_fault(FakeApiFault::Reset);
        shows("#who", CANNOT_TELL);
        shows("#backend .bad", "Unavailable");
        shows("#history .bad", "lease team-a/orders became unavailable");
        assert_eq!(page.text("#backend td:last-child"), "-");
        save_screenshot("status-lease-outage.png", &page.screenshot());

        api.set_fault(FakeApiFault::Healthy);
        shows("#who", "app-0 leads");
        shows("#history .good", "lease team-a/orders is available again");
    });
}
