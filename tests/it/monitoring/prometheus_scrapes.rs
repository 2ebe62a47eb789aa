//! A real Prometheus scrapes replicas during handovers and crashes. Its query results are compared with the logs.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;

use crate::monitoring::dashboards::RULES;
use test_support::{
    Checker, Port, Prometheus, Replica, ReplicaOptions, SLOW, Servers, TempDir, boot_ms, eventually, figure,
    let_time_pass, wait_until,
};

const SCRAPE: Duration = Duration::from_millis(200);

/// Returns the instance that leads, and the holder name that all replicas report.
fn holder(prometheus: &Prometheus) -> Option<(String, String)> {
    let leading = prometheus.query("redleader_is_leader{lock=\"job\"} == 1");
    let names = prometheus.query("count by (holder) (redleader_holder_info{lock=\"job\"})");
    match (leading.as_slice(), names.as_slice()) {
        ([(leader, _)], [(name, _)]) => {
            let text = |json: &Json| json.as_str().unwrap().to_owned();
            Some((text(&leader["instance"]), text(&name["holder"])))
        }
        _ => None,
    }
}

/// Returns the bucket of the 99th percentile, from the final metrics of the replicas.
fn bucket_of_p99(metrics: &[BTreeMap<String, f64>], node: &str) -> (f64, f64) {
    let mut buckets: Vec<(f64, f64)> = Vec::new();
    for replica in metrics {
        for (sample, count) in replica {
            let is_ours = sample.starts_with("redleader_node_command_duration_seconds_bucket{")
                && sample.contains(&format!("node=\"{node}\""))
                && sample.contains("op=\"extend\"");
            if !is_ours {
                continue;
            }
            let le = sample.split("le=\"").nth(1).unwrap().split('"').next().unwrap();
            let le = if le == "+Inf" { f64::INFINITY } else { le.parse().unwrap() };
            match buckets.iter_mut().find(|(bound, _)| *bound == le) {
                Some((_, sum)) => *sum += count,
                None => buckets.push((le, *count)),
            }
        }
    }
    buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
    let rank = buckets.last().unwrap().1 * 0.99;
    let at = buckets.iter().position(|(_, count)| *count >= rank).unwrap();
    (if at == 0 { 0.0 } else { buckets[at - 1].0 }, buckets[at].0)
}

#[test]
#[ignore = "needs prometheus"]
fn promtool_accepts_the_metrics() {
    let servers = Servers::start(3);
    let replica = ReplicaOptions::new("job", "a", &servers.urls()).args(["--ttl", "1s"]).start();
    replica.wait_elected(1, SLOW);
    let directory = TempDir::new();
    let file = directory.write("metrics", &replica.get("/metrics").unwrap().body);
    let mut command = Command::new("sh");
    command.args(["-c", "promtool check metrics <\"$0\""]).arg(&file).stdin(Stdio::null());
    let checked = test_support::run("promtool", command, SLOW);
    assert_eq!((checked.code, checked.stderr.as_str()), (0, ""), "{checked:?}");
}

#[test]
#[ignore = "needs prometheus"]
fn queries_agree_with_the_logs_after_a_handover_and_a_crash() {
    let servers = Servers::start(3);
    let start = |identity: &str| {
        // The quarantine is long, so that Prometheus runs before the first election.
        let args = ["--ttl", "4s", "--renew-every", "400ms", "--quarantine", "12s"];
        ReplicaOptions::new("job", identity, &servers.urls()).args(args).start()
    };
    let replicas = [start("a"), start("b"), start("c")];
    let targets = replicas.each_ref().map(|replica| format!("'{}'", replica.address())).join(", ");
    let job = format!("- job_name: redleader\n  static_configs:\n  - targets: [{targets}]\n");
    let prometheus = Prometheus::start(SCRAPE, &job, &[]);
    let leader = |excluded: &[u32]| {
        let leads = |replica: &&Replica| !excluded.contains(&replica.pid()) && replica.leads();
        eventually("a replica leads", SLOW, || replicas.iter().find(leads))
    };
    let agrees = |replica: &Replica| {
        let expected = Some((replica.address(), replica.identity().to_owned()));
        wait_until("Prometheus reports the holder", SLOW, || holder(&prometheus) == expected);
    };
    wait_until("Prometheus scrapes all three", SLOW, || prometheus.value("sum(up)") == Some(3.0));
    assert!(
        replicas.iter().all(|replica| replica.logged("elected").is_empty()),
        "a replica was elected before the first scrape"
    );
    let first = leader(&[]);
    agrees(first);
    assert_eq!(prometheus.value("max(redleader_fencing_token)"), first.leader_json()["token"].as_f64());
    let window_start = boot_ms();

    // A handover takes milliseconds. The crash that follows takes the rest of the TTL.
    assert_eq!(first.command(&["resign", "--for", "1m"]).code, 0);
    first.wait_for_message("stepped down", 1, SLOW);
    let second = leader(&[first.pid()]);
    agrees(second);
    let second_metrics = second.metrics();
    let dead = second.kill9();
    let third = leader(&[first.pid(), second.pid()]);
    let reelected = third.wait_elected(1, SLOW).number("boot_ms").unwrap();
    agrees(third);
    let_time_pass("rate() needs several scrapes", SCRAPE * 10);

    let window = boot_ms() - window_start;
    let step = SCRAPE.as_millis();
    let leaderless_query = format!(
        "sum_over_time((1 - clamp_max(sum(redleader_is_leader{{lock=\"job\"}}), 1))[{window}ms:{step}ms]) * {}",
        SCRAPE.as_secs_f64()
    );
    let measured = prometheus.value(&leaderless_query).unwrap();
    let handover = {
        let down = first.logged("stepped down")[0].number("boot_ms").unwrap();
        second.logged("elected")[0].number("boot_ms").unwrap() - down
    };
    let crash = reelected - dead;
    let real = (handover + crash) as f64 / 1000.0;
    figure(
        "seconds without a leader",
        &format!("Prometheus {measured:.1} s, logs {real:.3} s (handover {handover} ms, crash {crash} ms)"),
    );
    assert!(real >= 3.0, "a crash must cost most of the 4 s TTL: {real}");
    // Both gaps begin and end between two scrapes, and scrapes are late on a busy host.
    assert!((measured - real).abs() <= 3.0 * SCRAPE.as_secs_f64(), "Prometheus: {measured} s, logs: {real} s");

    check_latencies(&prometheus, &servers, &[first.metrics(), second_metrics, third.metrics()]);
    Checker::check_replicas(&replicas).assert_clean("three replicas that Prometheus scrapes");
}

#[test]
#[ignore = "needs prometheus"]
fn an_alert_fires_if_a_wrapper_keeps_exiting_with_its_app() {
    let servers = Servers::start(1);
    let port = Arc::new(Port::claim());
    let target = format!("{{targets: ['{}'], labels: {{pod: a}}}}", port.address());
    let job = format!("- job_name: redleader\n  static_configs: [{target}]\nrule_files: [rules.yaml]\n");
    // This shortens the interval of the rules and the step of their subqueries.
    let rules =
        RULES.replace("15s", &format!("{}ms", SCRAPE.as_millis())).replace("[1h:", "[5m:").replace("[20m:", "[5m:");
    let prometheus = Prometheus::start(SCRAPE, &job, &[("rules.yaml", &rules)]);
    let alerts = || prometheus.query(r#"ALERTS{alertstate="firing"}"#);
    let directory = TempDir::new();
    let crash = directory.join("crash");
    let app = format!("until rm {} 2>/dev/null; do sleep 0.1; done; exit 3", crash.display());
    let start = |restarts: u32| {
        let options = ReplicaOptions::new("job", "a", &servers.urls()).args(["--ttl", "1s", "--exit-on-failure"]);
        let wrapper = options.port(&port).child(["sh", "-c", &app]).start();
        let is_counted = |count: &f64| *count >= f64::from(restarts);
        eventually("the rules have seen the process", SLOW, || {
            prometheus.value("changes(instance:redleader_started:timestamp[1h])").filter(is_counted)
        });
        wrapper
    };
    for restarts in 0..3 {
        let wrapper = start(restarts);
        assert_eq!(alerts(), [], "after {restarts} restarts");
        directory.write("crash", "");
        assert_eq!(wrapper.wait_exit(SLOW), 3);
    }
    let _wrapper = start(3);
    let (labels, _) = eventually("an alert fires", SLOW, || alerts().pop());
    assert_eq!([&labels["alertname"], &labels["lock"]], ["RedleaderReplicasRestarting", "job"]);
}

/// Checks that the latency that Prometheus computes for each node matches the metrics of the replicas.
fn check_latencies(prometheus: &Prometheus, servers: &Servers, metrics: &[BTreeMap<String, f64>]) {
    let by_node = prometheus.query(
        "histogram_quantile(0.99, sum by (node, le) (rate(\
         redleader_node_command_duration_seconds_bucket{op=\"extend\"}[1m])))",
    );
    let mut nodes: Vec<&str> = by_node.iter().map(|(labels, _)| labels["node"].as_str().unwrap()).collect();
    nodes.sort_unstable();
    let mut addresses = servers.addresses();
    addresses.sort();
    assert_eq!(nodes, addresses);
    for (labels, p99) in &by_node {
        let node = labels["node"].as_str().unwrap();
        let (low, high) = bucket_of_p99(metrics, node);
        figure("extend latency p99 by node", &format!("{:.2} ms, within {low} and {high} s", p99 * 1000.0));
        // Prometheus has not scraped the last extends, which may change the result by one bucket.
        assert!(*p99 >= low / 2.6 && *p99 <= (high * 2.6).min(10.0), "{node}: {p99} is not near {low} to {high}");
    }
}
