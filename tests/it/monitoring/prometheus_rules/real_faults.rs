//! Faults of real replicas fire their alerts. `make dashboards` and the cluster tests cover the other alerts.

use super::recording::Recording;
use super::replicas::{CHART_TIMERS, elect, on_redis};
use super::{MINUTE, STEP};
use test_support::{
    Data, FakeKubernetes, Flavour, LONG, Replica, ReplicaOptions, Server, ServerOptions, Servers, ShiftedClock,
    wait_until,
};

/// Repeats the present state of the replicas, and asserts that it fires `alert` within `minutes`.
#[track_caller]
fn assert_state_fires(replicas: &[Replica], alert: &str, minutes: u64) {
    let recording = Recording::of(replicas, 4).repeated_for((minutes + 2) * MINUTE);
    recording.scraped().assert_fires_from(alert, minutes * MINUTE);
}

fn hand_over(from: &Replica, to: &Replica) {
    assert_eq!(from.command(&["resign", "--for", "5s"]).code, 0);
    wait_until("the standby leads", LONG, || to.leads());
}

#[test]
#[ignore = "needs prometheus"]
fn a_handover_is_silent_at_every_phase_of_slow_scrapes() {
    let servers = Servers::start(3);
    let replicas = on_redis(&servers.urls(), CHART_TIMERS);

    let before = Recording::of(&replicas, 2);
    let handover = Recording::during(&replicas, 1, |_| hand_over(&replicas[0], &replicas[1]));
    replicas[0].wait_for_holder(&replicas[1], LONG);
    let after = Recording::of(&replicas, 2).repeated_for(3 * MINUTE);

    for step in 0..MINUTE / STEP {
        let recording = before.repeated_for(2 * MINUTE + step * STEP).then(&handover).then(&after);
        recording.scraped_every(MINUTE).assert_silent();
    }
}

#[test]
#[ignore = "needs prometheus"]
fn a_handover_every_minute_warns() {
    let servers = Servers::start(3);
    let replicas = on_redis(&servers.urls(), CHART_TIMERS);

    let turns = Recording::during(&replicas, 2 * MINUTE, |second| match second {
        0 => hand_over(&replicas[0], &replicas[1]),
        MINUTE => hand_over(&replicas[1], &replicas[0]),
        _ => {}
    });

    turns.repeated_for(10 * MINUTE).scraped().assert_fires_from("RedleaderFlapping", 7 * MINUTE);
}

#[test]
#[ignore = "needs prometheus"]
fn a_redis_node_that_restarts_every_minute_warns() {
    let mut servers = Servers::start(3);
    let replicas = on_redis(&servers.urls(), CHART_TIMERS);

    // With a period of exactly four scrapes, they would see either every quarantine or none.
    let restart = Recording::during(&replicas, MINUTE + 1, |second| {
        if second == 0 {
            servers[0].restart(Data::Lost);
        }
    });

    restart.repeated_for(30 * MINUTE).scraped().assert_fires_from("RedleaderNodeQuarantined", 21 * MINUTE);
}

#[test]
#[ignore = "needs prometheus"]
fn a_redis_node_in_a_crash_loop_warns_and_one_outage_of_nine_minutes_does_not() {
    let mut servers = Servers::start(3);
    let replicas = on_redis(&servers.urls(), CHART_TIMERS);
    let healthy = Recording::of(&replicas, 4).repeated_for(3 * MINUTE);

    servers[0].kill();
    wait_until("both notice it", LONG, || replicas.iter().all(|replica| replica.metric("node_up", &[]) < 3.0));
    let down = Recording::of(&replicas, 4);

    servers[0].start_again(Data::Lost);
    let up = Recording::of(&replicas, 30);

    let outage = down.repeated_for(9 * MINUTE).then(&up);
    healthy.clone().then(&outage).then(&healthy).scraped().assert_silent();

    // The wait of ten minutes begins with the second crash.
    let crash_loop = down.repeated_for(160).then(&up).repeated_for(25 * MINUTE);
    healthy.then(&crash_loop).scraped().assert_fires_from("RedleaderNodeDown", 17 * MINUTE);
}

/// Restarts each Redis node once, `apart` seconds after the previous one.
fn assert_rollout_is_silent(timers: [&str; 4], apart: u64) {
    let mut servers = Servers::start(3);
    let replicas = on_redis(&servers.urls(), timers);
    let healthy = Recording::of(&replicas, 15).repeated_for(16 * MINUTE);

    let mut recording = healthy.clone();
    for server in &mut *servers {
        server.restart(Data::Lost);
        recording = recording.then(&Recording::of(&replicas, apart));
    }

    let recording = recording.then(&healthy);
    for interval in [15, 30, 60] {
        recording.scraped_every(interval).assert_silent();
    }
}

#[test]
#[ignore = "needs prometheus"]
fn a_rollout_of_the_redis_nodes_is_silent() {
    assert_rollout_is_silent(CHART_TIMERS, 20);
}

#[test]
#[ignore = "needs prometheus"]
fn a_rollout_of_the_redis_nodes_is_silent_with_a_ttl_of_a_minute() {
    assert_rollout_is_silent(["--ttl", "60s", "--grace", "3s"], 100);
}

#[test]
#[ignore = "needs prometheus"]
fn two_addresses_of_one_redis_server_warn() {
    let servers = Servers::start(2);
    let replicas = on_redis(&[servers[0].url(), servers[1].url(), servers[1].unix_url()], CHART_TIMERS);

    assert_state_fires(&replicas, "RedleaderNodeDown", 11);
    assert_state_fires(&replicas, "RedleaderQuorumAtRisk", 11);
}

#[test]
#[ignore = "needs prometheus"]
fn a_redis_node_whose_keys_void_its_vote_warns() {
    let damages: [&[&str]; 3] = [
        &["HSET", "{job}:redleader", "v", "2"],
        &["HSET", "{job}:redleader", "token", "4503599627370496"],
        &["SET", "job", "without-expiry"],
    ];
    for damage in damages {
        let servers = Servers::start(3);
        let replicas = on_redis(&servers.urls(), CHART_TIMERS);

        servers[0].cli(damage);
        wait_until("both notice it", LONG, || replicas.iter().all(|replica| replica.metric("node_up", &[]) < 3.0));

        assert_state_fires(&replicas, "RedleaderNodeDown", 11);
    }
}

#[test]
#[ignore = "needs prometheus"]
fn an_eviction_policy_warns() {
    let options = ServerOptions::new().args(["--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru"]);
    let server = Server::start(Flavour::Redis70, options);
    let replicas = on_redis(&[server.url()], CHART_TIMERS);

    assert_state_fires(&replicas, "RedleaderEvictionPolicyBad", 6);
}

#[test]
#[ignore = "needs clock-shim, prometheus"]
fn a_clock_that_gains_three_per_cent_warns() {
    let clock = ShiftedClock::new(0, 30_000);
    let server = Server::start(Flavour::Redis70, ServerOptions::new().clock(&clock));
    let replicas = on_redis(&[server.url()], CHART_TIMERS);

    wait_until("the rate is known", LONG, || replicas[0].optional_metric("node_clock_rate_ratio", &[]).is_some());

    assert_state_fires(&replicas, "RedleaderClockRateSuspicious", 6);
}

#[test]
#[ignore = "needs prometheus"]
fn a_standby_with_another_list_warns() {
    let servers = Servers::start(4);
    let urls = servers.urls();
    let replicas = elect(|pod| {
        let list = if pod == "a" { &urls[..3] } else { &urls[1..] };
        ReplicaOptions::new("job", pod, list).args(CHART_TIMERS)
    });

    assert_state_fires(&replicas, "RedleaderListMismatch", 6);
}

#[test]
#[ignore = "needs namespaces, prometheus"]
fn a_missing_rbac_permission_warns_on_a_fake_kubernetes() {
    let api = FakeKubernetes::start();
    api.deny("patch pods");

    let servers = Servers::start(3);
    let replicas = elect(|pod| {
        api.add_pod(pod);
        api.replica("job", pod, &servers.urls(), &["--kube-label"]).args(CHART_TIMERS)
    });

    assert_state_fires(&replicas, "RedleaderPublishFailing", 3);
}

#[test]
#[ignore = "needs prometheus"]
fn an_hour_without_any_replica_warns() {
    let servers = Servers::start(3);
    let replicas = on_redis(&servers.urls(), CHART_TIMERS);
    let healthy = Recording::of(&replicas, 2).repeated_for(MINUTE);

    for replica in &replicas {
        replica.kill9();
        replica.wait_exit(LONG);
    }
    let gone = Recording::of(&replicas, 1).repeated_for(63 * MINUTE);

    healthy.then(&gone).scraped().assert_fires_from("RedleaderNotScraped", 62 * MINUTE);
}
