//! Real replicas bring locks with awkward names into four states: no leader, one leader, two leaders, and no replicas.
//!
//! One Prometheus scrapes them and evaluates every rule. Another has a [`week`] of data that is backfilled from their
//! metrics, and runs every query of the dashboards. The panels have to match the tables in prometheus_story/panels.md.
//!
//! The dashboards and rules of the last release run on the same replicas, and one replica is of that release.

mod changes;
mod grafana;
mod states;
mod week;

use std::collections::BTreeSet;
use std::time::Duration;

use redleader::clock;
use redleader::internals::wall_clock;
use serde_json::Value as Json;

use crate::monitoring::dashboards::{FLEET, OVERVIEW, RULES, TARGET_LABELS, expanded, list};
use grafana::{DAY, HOUR, Range, View, WEEK, last_value, panel, points, reading, shows_state};
use test_support::{
    Mode, Prometheus, Proxy, Released, Replica, ReplicaOptions, Servers, binary, eventually, sum, wait_until,
};
use week::{END, OLD_OUTAGE, Snapshot};

const PATIENCE: Duration = Duration::from_secs(90);
/// As a regular expression, it matches the next name too.
const NO_LEADER: &str = "backup.daily";
const ONE_LEADER: &str = "backup-daily";
const TWO_LEADERS: &str = "build(c++)";
const NO_REPLICAS: &str = r#"bob's "jobs\new" `id`"#;

/// The rules and dashboards of the last release.
struct ReleasedFiles {
    rules: String,
    dashboards: [String; 2],
}

impl ReleasedFiles {
    /// Returns `None` if the Git history lacks the release.
    fn read() -> Option<Self> {
        let files = Released::newest().sources()?.join("charts/redleader-monitoring/files");
        let read = |name| std::fs::read_to_string(files.join(name)).unwrap();
        Some(Self {
            rules: read("rules.yaml"),
            dashboards: ["dashboards/overview.json", "dashboards/fleet.json"].map(read),
        })
    }
}

struct Fixture {
    _servers: Servers,
    /// Two of the three nodes of [`ONE_LEADER`], and two of [`NO_LEADER`].
    proxies: [Proxy; 4],
    replicas: Vec<Replica>,
    /// The text of all dashboards under test.
    dashboards: String,
}

impl Fixture {
    fn start(released: Option<&ReleasedFiles>) -> Self {
        let servers = Servers::start(3);
        let proxies = [1, 2, 1, 2].map(|node| Proxy::start(&servers[node].address()));
        let all = servers.urls();
        let behind = |first: usize| [all[0].clone(), proxies[first].url(), proxies[first + 1].url()];
        let options = |lock, pod, urls: &[String]| {
            ReplicaOptions::new(lock, pod, urls).args(["--ttl", "6s", "--renew-every", "1s", "--node-timeout", "1s"])
        };
        let replicas = vec![
            options(ONE_LEADER, "app-0", &behind(0)).start(),
            options(ONE_LEADER, "app-1", &behind(0)).args(["--priority", "low"]).start(),
            options(NO_REPLICAS, "jobs-0", &all).binary(Released::newest().binary().unwrap_or_else(binary)).start(),
            options(NO_LEADER, "backup-0", &behind(2)).start(),
            // Without a common node, both lead.
            options(TWO_LEADERS, "ci-0", &all[..1]).start(),
            options(TWO_LEADERS, "ci-1", &all[1..2]).start(),
        ];
        let dashboards =
            [OVERVIEW, FLEET, &released.map(|released| released.dashboards.concat()).unwrap_or_default()].concat();
        Self { _servers: servers, proxies, replicas, dashboards }
    }

    /// Starts a Prometheus that scrapes each replica in two jobs. It evaluates `rules` with shorter delays.
    fn start_prometheus(&self, rules: &str) -> Prometheus {
        let target = |replica: &Replica| {
            format!("  - {{targets: ['{}'], labels: {{pod: {}}}}}\n", replica.address(), replica.identity())
        };
        let targets: String = self.replicas.iter().map(target).collect();
        let jobs = ["pods", "services"].map(|job| format!("- job_name: {job}\n  static_configs:\n{targets}")).concat();
        let rules = rules.replace("15s", "1s").replace("  for: ", "  # ").replace("> 120", "> 5");
        let configuration = format!("{jobs}rule_files: [rules.yaml]\n");
        Prometheus::start(Duration::from_secs(2), &configuration, &[("rules.yaml", &rules)])
    }

    /// Returns the metrics of each running replica, once `leaders` lead and have extended, and `partitioned`
    /// reach only one node.
    fn snapshot(&self, leaders: &[&str], partitioned: &[&str]) -> Snapshot {
        let take = |replica: &Replica| {
            let pod = replica.identity();
            let nodes = if partitioned.contains(&pod) || pod.starts_with("ci") { 1.0 } else { 3.0 };
            let mut metrics = eventually(&format!("{pod} settles with leaders {leaders:?}"), PATIENCE, || {
                if pod == "app-1" {
                    replica.get("/leader?for=0s&work=relay&stallsAfter=1h").unwrap();
                }
                let metrics = replica.metrics();
                let total = |name| sum(&metrics, name, &[]);
                let has_role = if leaders.contains(&pod) {
                    total("is_leader") == 1.0 && total("extend_margin_ratio_count") > 1.0
                } else {
                    let elections = sum(&metrics, "transitions_total", &[("event", "elected")]);
                    total("stepdowns_total") == elections && (total("holder_info") == 0.0) == partitioned.contains(&pod)
                };
                (has_role && total("node_up") == nodes && total("node_quarantined") == 0.0).then_some(metrics)
            });
            // A clock's rate takes 30 seconds to measure, so use a synthetic value.
            let nodes = metrics.keys().filter_map(|series| series.strip_prefix("redleader_node_up"));
            let rates: Vec<_> = nodes.map(|node| (format!("redleader_node_clock_rate_ratio{node}"), 1.0)).collect();
            metrics.extend(rates);
            metrics.retain(|series, value| is_needed(&self.dashboards, series, *value));
            let now = clock::now();
            (pod.to_owned(), (metrics, wall_clock::seconds_of(now, now)))
        };
        self.replicas.iter().filter(|replica| replica.is_running()).map(take).collect()
    }
}

/// Returns false for series that no panel queries and for most unused error counters, which would dominate the backfill
/// time.
fn is_needed(dashboards: &str, series: &str, value: f64) -> bool {
    let name = series.split('{').next().unwrap();
    let is_idle = name == "redleader_node_errors_total" && value == 0.0 && !series.contains("connect");
    !is_idle && dashboards.contains(name)
}

/// Injects faults, checks the alerts, and returns snapshots before, during and after an outage of [`ONE_LEADER`].
fn run_outage(released: Option<&ReleasedFiles>) -> [Snapshot; 3] {
    let fixture = Fixture::start(released);
    let rules = [RULES].into_iter().chain(released.map(|released| released.rules.as_str()));
    let servers: Vec<Prometheus> = rules.map(|rules| fixture.start_prometheus(rules)).collect();
    wait_until("app-0 leads", PATIENCE, || {
        if fixture.replicas[1].leads() {
            fixture.replicas[1].command(&["resign", "--for", "5s"]);
        }
        fixture.replicas[0].leads()
    });
    let before = fixture.snapshot(&["app-0", "jobs-0", "backup-0", "ci-0", "ci-1"], &[]);
    wait_until("the rules record all locks", PATIENCE, || {
        servers.iter().all(|server| server.query("namespace_lock:redleader_led:timestamp").len() == 4)
    });
    fixture.replicas[2].kill9();
    fixture.proxies.iter().for_each(|proxy| proxy.set(Mode::Refuse));
    let during = fixture.snapshot(&["ci-0", "ci-1"], &["app-0", "app-1", "backup-0"]);
    fixture.replicas[0].kill9();
    fixture.proxies[..2].iter().for_each(|proxy| proxy.set(Mode::Pass));
    let after = fixture.snapshot(&["app-1", "ci-0", "ci-1"], &["backup-0"]);
    servers.iter().for_each(check_alerts);
    [before, during, after]
}

fn check_alerts(prometheus: &Prometheus) {
    let expected = BTreeSet::from([
        "critical: 2 replicas led build(c++) at once",
        "critical: No replica leads backup.daily",
        "warning: All replicas of bob?s??jobs?new???id? are gone",
        "warning: backup.daily has no quorum of Redis nodes",
    ]);
    let mut last = BTreeSet::new();
    wait_until("the expected alerts fire", PATIENCE, || {
        let alerts = prometheus.api("/api/v1/alerts");
        let of_locks = list(&alerts["alerts"]).filter(|alert| alert["labels"]["lock"].is_string());
        // Extends really are late on a busy host.
        let found: BTreeSet<String> = of_locks
            .filter(|alert| alert["labels"]["alertname"] != "RedleaderExtendMarginLow")
            .map(|alert| [&alert["labels"]["severity"], &alert["annotations"]["summary"]])
            .map(|texts| texts.map(|text| text.as_str().unwrap()).join(": "))
            .collect();
        if found != last {
            println!("alerts: {found:?}");
            last = found;
        }
        last.iter().eq(&expected)
    });
    for rule in prometheus.api("/api/v1/rules")["groups"][0]["rules"].as_array().unwrap() {
        assert!(rule["health"] == "ok" && !rule.to_string().contains("error expanding"), "{rule}");
        let name = rule["name"].as_str().unwrap();
        // Readiness comes from kube-state-metrics.
        if rule["type"] == "recording" && !name.contains("ready") {
            assert!(!prometheus.query(&format!("count_over_time({name}[5m])")).is_empty(), "{name} records nothing");
        }
    }
    for label in TARGET_LABELS {
        assert!(prometheus.query(&format!("{{exported_{label}!=\"\"}}")).is_empty(), "{label} is a label of redleader");
    }
}

/// Builds the rows of a table in panels.md from one dashboard in each of the states.
fn table(states: &[Json]) -> String {
    let row = |(index, panel): (usize, &Json)| {
        let cells: Vec<String> = states.iter().map(|board| reading(&board["panels"][index], END)).collect();
        format!("| {} | {} |\n", panel["title"].as_str().unwrap(), cells.join(" | "))
    };
    list(&states[0]["panels"]).enumerate().filter(|(_, panel)| shows_state(panel)).map(row).collect()
}

/// Checks that the panels that count events match the counters of the replicas of [`ONE_LEADER`], in any time range.
fn check_events(overview: &Json, fleet: &Json, [before, during, after]: &[Snapshot; 3]) {
    let (replaced, successor) = (&during["app-0"].0, &after["app-1"].0);
    let total = |board, title| points(panel(board, title)).map(|(_, _, value)| value).sum::<f64>();
    let counted = |name, labels| sum(replaced, name, labels) + sum(successor, name, labels);
    assert_eq!(total(overview, "Step-downs by reason"), counted("stepdowns_total", &[]));
    assert_eq!(total(overview, "Acquire attempts by outcome"), counted("acquire_attempts_total", &[]));
    assert_eq!(total(overview, "Errors by kind"), counted("node_errors_total", &[]));
    assert_eq!(total(fleet, "Elections"), counted("transitions_total", &[("event", "elected")]));
    assert!(total(overview, "Failed extends and releases") > 0.0);
    assert!(total(fleet, "Backend outages") > 0.0);

    let grown = |name| sum(successor, name, &[]) - sum(&before["app-1"].0, name, &[]);
    let gap = grown("failover_gap_seconds_sum") / grown("failover_gap_seconds_count");
    let (_, _, drawn) = points(panel(overview, "Time without a leader")).last().unwrap();
    assert!((drawn - gap).abs() < 0.001, "{gap} s are drawn as {drawn} s");

    let down = points(panel(overview, "Backend health history")).filter(|(_, _, state)| *state == 2.0);
    assert_eq!(down.map(|(labels, ..)| labels.to_string()).collect::<BTreeSet<_>>().len(), 2, "down hides quarantine");
    assert_eq!(total(overview, "Proxy requests by outcome"), 2.0);
    for title in ["Unsafe eviction policy", "Publish errors", "Pending updates", "Proxy hold time", "Proxy connections"]
    {
        assert!(total(overview, title) > 0.0, "{title}");
    }
}

/// Adds synthetic faults to the outage. Causing them would need a cluster or exact timing.
fn add_synthetic_faults(during: &mut Snapshot) {
    let (metrics, _) = during.get_mut("app-1").unwrap();
    for (series, value) in metrics.iter_mut() {
        if ["node_up", "node_quarantined", "eviction"].iter().any(|name| series.contains(name)) {
            *value = 1.0;
        }
    }
    metrics.insert(format!(r#"redleader_proxy_requests_total{{lock="{ONE_LEADER}",outcome="failed"}}"#), 2.0);
    for series in ["connections", "hold_duration_seconds_sum", "hold_duration_seconds_count"] {
        metrics.insert(format!(r#"redleader_proxy_{series}{{lock="{ONE_LEADER}"}}"#), 2.0);
    }
    metrics.insert(r#"redleader_publish_pending{target="label"}"#.to_owned(), 1.0);
    metrics.insert(r#"redleader_publish_errors_total{target="label",code="timeout"}"#.to_owned(), 3.0);
}

/// Checks that every query of the released dashboards returns data from current replicas, unless it is empty in today's
/// dashboards too. Some queries are for a state that does not occur here, such as a latency above the timeout.
fn check_released_dashboards(released: &[String; 2], prometheus: &Prometheus) {
    let empty_queries = |text: &str, lock| {
        let opened = View { board: &expanded(text), lock, range: HOUR, end: END }.open(prometheus);
        let mut names = BTreeSet::new();
        for panel in list(&opened["panels"]) {
            let empty = list(&panel["targets"]).filter(|target| !target["series"][0].is_object());
            names.extend(empty.map(|target| format!("{} {}", panel["title"], target["refId"])));
        }
        names
    };

    for (released, (current, lock)) in released.iter().zip([(OVERVIEW, Some(ONE_LEADER)), (FLEET, None)]) {
        let only_released = &empty_queries(released, lock) - &empty_queries(current, lock);
        assert!(only_released.is_empty(), "these released queries are empty: {only_released:?}");
    }
}

/// Checks that Overview shows as much of the released replica as of a current one, while both lead.
fn check_released_replica(board: &Json, prometheus: &Prometheus) {
    let end = END - 1800;
    let [current, released] =
        [ONE_LEADER, NO_REPLICAS].map(|lock| View { board, lock: Some(lock), range: HOUR, end }.open(prometheus));
    for (current, released) in
        list(&current["panels"]).zip(list(&released["panels"])).filter(|(one, _)| shows_state(one))
    {
        let has_data = |panel| points(panel).any(|(_, at, _)| at == end as f64);
        assert_eq!(has_data(released), has_data(current), "{}", current["title"]);
    }
    for board in [&current, &released] {
        assert!(last_value(panel(board, "Extend latency"), "p99", end).is_some());
        assert_eq!(last_value(panel(board, "Extend latency history"), "request timeout", end), Some(1.0));
    }
}

#[test]
#[ignore = "needs prometheus"]
fn every_dashboard_query_returns_the_documented_data_from_prometheus() {
    let released = ReleasedFiles::read();
    let mut snapshots = run_outage(released.as_ref());
    add_synthetic_faults(&mut snapshots[1]);
    let [before, during, after] = &snapshots;
    let prometheus =
        Prometheus::back_filled(&week::samples(&[(3660, before), (1500, during), (1485, after)], ONE_LEADER));
    let (overview, fleet) = (expanded(OVERVIEW), expanded(FLEET));
    let open = |board, lock, range: Range| View { board, lock, range, end: END }.open(&prometheus);
    let mut tables = BTreeSet::new();
    for range in [HOUR, DAY, WEEK] {
        let [overviews, fleets] = [&overview, &fleet]
            .map(|board| [NO_LEADER, ONE_LEADER, TWO_LEADERS, NO_REPLICAS].map(|lock| open(board, Some(lock), range)));
        tables.extend([table(&overviews), table(&fleets)]);
        check_events(&overviews[1], &fleets[1], &snapshots);
        let all = open(&fleet, None, range);
        assert_eq!(["No leader", "Unknown"].map(|title| reading(panel(&all, title), END)), ["1 (red)", "1 (grey)"]);
        let outages = points(panel(&all, "Locks without one ready leader"));
        let old = outages.filter(|(_, at, _)| *at < (END - HOUR.length - 60) as f64).count();
        assert_eq!(old, usize::from(END - range.length < OLD_OUTAGE), "an outage of one scrape in {range:?}");
    }
    check_released_replica(&overview, &prometheus);
    if let Some(released) = &released {
        check_released_dashboards(&released.dashboards, &prometheus);
    }
    let page = std::fs::read_to_string("tests/it/monitoring/prometheus_story/panels.md").unwrap();
    tables.retain(|rows| !page.contains(&format!("---|\n{rows}\n")));
    assert!(tables.is_empty(), "prometheus_story/panels.md lacks:\n{}", Vec::from_iter(tables).join("\n"));
}
