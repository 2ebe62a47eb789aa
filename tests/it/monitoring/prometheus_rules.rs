//! Each alert fires on its fault, and none fires on the events of a healthy cluster.
//!
//! The chart has tests in promtool's own format, which users can run. This module adds longer scenarios. A scenario
//! consists of the samples that Prometheus scrapes from some pods every 15 seconds, and `promtool test rules` evaluates
//! the rules on them. The rules are also broken one at a time, and a scenario then has to fail.
//!
//! The scenarios of this file are synthetic, and those of its submodules are recorded from real replicas.

mod real_faults;
mod recording;
mod replicas;
mod slow_extends;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::time::Duration;

use test_support::{Output, TempDir, figure, promtool, run};

const RULES: &str = include_str!("../../../charts/redleader-monitoring/files/rules.yaml");
/// The resolution of the samples, in seconds.
const STEP: u64 = 5;
/// The time between two scrapes of a pod, and between two evaluations, in seconds.
const SCRAPE: u64 = 15;
const MINUTE: u64 = 60;
const PATIENCE: Duration = Duration::from_secs(240);
const VALID_FOR: u64 = 7;
const TESTS: &str = "charts/redleader-monitoring/tests";

/// The result of one scrape for one series.
#[derive(Clone, Copy, PartialEq)]
enum Sample {
    Is(f64),
    /// A staleness marker, which Prometheus writes when a series is missing from a scrape.
    Stale,
    /// There was no scrape.
    Missing,
}

/// A pod, and the times of its leaderships.
#[derive(Clone)]
struct Pod {
    name: &'static str,
    leaderships: Vec<(u64, u64)>,
    alive: (u64, u64),
    /// The times at which its container exits, each with that of the restart.
    restarts: Vec<(u64, u64)>,
    /// True if its series end without a staleness marker.
    unmarked: bool,
    /// The delay from an evaluation to this pod's scrape. No two pods are scraped at the same time.
    phase: u64,
}

fn pod(name: &'static str, leaderships: &[(u64, u64)]) -> Pod {
    Pod {
        name,
        leaderships: leaderships.to_vec(),
        alive: (0, u64::MAX),
        restarts: Vec::new(),
        unmarked: false,
        phase: 0,
    }
}

impl Pod {
    fn alive(mut self, from: u64, to: u64) -> Self {
        self.alive = (from, to);
        self
    }

    fn unmarked(mut self) -> Self {
        self.unmarked = true;
        self
    }

    fn leadership(&self, at: u64) -> Option<(u64, u64)> {
        self.leaderships.iter().copied().find(|(from, to)| (*from..*to).contains(&at))
    }

    /// Returns the start of the process that runs at this time.
    fn started(&self, at: u64) -> u64 {
        self.restarts.iter().map(|(_, restart)| *restart).rfind(|restart| *restart <= at).unwrap_or(self.alive.0)
    }

    fn sample(&self, at: u64, value: Option<f64>) -> Sample {
        match value {
            _ if at % SCRAPE != self.phase => Sample::Missing,
            _ if at < self.alive.0 => Sample::Missing,
            _ if at >= self.alive.1 && self.unmarked => Sample::Missing,
            _ if self.restarts.iter().any(|(exit, restart)| (*exit..*restart).contains(&at)) => Sample::Stale,
            Some(value) if at < self.alive.1 => Sample::Is(value),
            Some(_) | None => Sample::Stale,
        }
    }
}

/// The samples of all series, for some minutes.
#[derive(Clone)]
struct Scenario {
    steps: u64,
    series: BTreeMap<String, Vec<Sample>>,
}

impl Scenario {
    /// Builds a scenario with the `pods` of one lock in `namespace`.
    fn of(namespace: &str, pods: &[Pod]) -> Self {
        let mut scenario = Self { steps: 17 * MINUTE / STEP, series: BTreeMap::new() };
        // The first pod is scraped last, so that its last sample is old when its successor is scraped.
        let phases = [2 * STEP, 0, STEP].into_iter().cycle();
        for (pod, phase) in pods.iter().zip(phases) {
            scenario.add_pod(namespace, &Pod { phase, ..pod.clone() }, pods);
        }
        scenario
    }

    /// Adds the series of `other`.
    fn and(mut self, other: Self) -> Self {
        self.series.extend(other.series);
        self
    }

    fn add_pod(&mut self, namespace: &str, pod: &Pod, pods: &[Pod]) {
        let target =
            format!("job=\"app\",namespace=\"{namespace}\",pod=\"{}\",instance=\"{}:9797\"", pod.name, pod.name);
        let lock = format!("{target},lock=\"job\"");
        let mut add = |name: &str, labels: &str, value: &dyn Fn(u64) -> Option<f64>| {
            let samples = (0..=self.steps).map(|step| pod.sample(step * STEP, value(step * STEP))).collect();
            self.series.insert(format!("{name}{{{labels}}}"), samples);
        };
        let leads = |at: u64| pod.leadership(at).is_some();
        add("redleader_is_leader", &lock, &|at| Some(f64::from(u8::from(leads(at)))));
        add("process_start_time_seconds", &target, &|at| Some(pod.started(at) as f64));
        // One second has passed since the last extend, and none after an election.
        let extended = |at: u64| pod.leadership(at).map(|(from, _)| at.saturating_sub(1).max(from) as f64);
        add("redleader_lease_expiry_timestamp_seconds", &lock, &|at| extended(at).map(|at| at + VALID_FOR as f64));
        add("redleader_last_extend_timestamp_seconds", &lock, &extended);
        add("redleader_leader_since_timestamp_seconds", &lock, &|at| pod.leadership(at).map(|(from, _)| from as f64));
        // Locks in other namespaces have other tokens.
        let first_token = u64::from(namespace.as_bytes()[0]) * 1_000_000;
        add("redleader_fencing_token", &lock, &|at| pod.leadership(at).map(|(from, _)| (first_token + from) as f64));
        for holder in pods {
            // After a kill the key stays for a while, and the other replicas still see its holder.
            let held = |at: u64| {
                let end = |to: u64| if to == holder.alive.1 { to.saturating_add(VALID_FOR) } else { to };
                holder.leaderships.iter().any(|(from, to)| (*from..end(*to)).contains(&at))
            };
            add("redleader_holder_info", &format!("{lock},holder=\"{}\"", holder.name), &|at| held(at).then_some(1.0));
        }
        let is_counted = |from: u64, at: u64| (pod.started(at).max(1)..=at).contains(&from);
        let elected = |at: u64| pod.leaderships.iter().filter(|(from, _)| is_counted(*from, at)).count() as f64;
        add("redleader_transitions_total", &format!("{lock},event=\"elected\""), &|at| Some(elected(at)));
    }

    /// Replaces each sample of the series whose names contain all `patterns` by the result of `replace`.
    fn map_samples(mut self, patterns: &[&str], replace: impl Fn(u64, Sample) -> Sample) -> Self {
        let mut matched = 0;
        for (name, samples) in &mut self.series {
            if patterns.iter().all(|word| name.contains(word)) {
                matched += 1;
                for (step, sample) in samples.iter_mut().enumerate().filter(|(_, sample)| **sample != Sample::Missing) {
                    *sample = replace(step as u64 * STEP, *sample);
                }
            }
        }
        assert!(matched > 0, "{patterns:?} matches no series");
        self
    }

    #[track_caller]
    fn assert_silent(&self) {
        let output = self.check(RULES, &[]);
        assert!(is_success(&output), "{output:?}");
    }

    /// Asserts that `alert` fires at every evaluation from this second on.
    #[track_caller]
    fn assert_fires_from(&self, alert: &str, second: u64) {
        let firing = format!(r#"ALERTS{{alertstate="firing", alertname="{alert}"}}"#);
        let window = self.steps * STEP - second;
        let unbroken = format!("{firing} unless on () count_over_time(absent({firing})[{window}s:{SCRAPE}s])");

        let output = self.query(RULES, &unbroken, "alertname", &[alert]);
        assert!(is_success(&output), "{output:?}");
    }

    /// Runs promtool, which prints "SUCCESS" if exactly these alerts fire at some time.
    fn check(&self, rules: &str, fires: &[&str]) -> Output {
        self.evaluate(rules, r#"ALERTS{alertstate="firing"}"#, "alertname", fires)
    }

    /// Runs promtool, which prints "SUCCESS" if the series of `alerts` have exactly these values of a label.
    fn evaluate(&self, rules: &str, alerts: &str, label: &str, expected: &[impl fmt::Display]) -> Output {
        self.query(rules, &format!("count_over_time({alerts}[{}s])", self.steps * STEP), label, expected)
    }

    /// Like [`Self::evaluate`], for the result of `query` at the end.
    fn query(&self, rules: &str, query: &str, label: &str, expected: &[impl fmt::Display]) -> Output {
        let directory = TempDir::new();
        let rules = directory.write("rules.yaml", rules);
        let mut text = format!("rule_files: [{}]\nevaluation_interval: {SCRAPE}s\n", rules.display());
        let _ = write!(text, "tests:\n- interval: {STEP}s\n  input_series:\n");
        for (name, samples) in &self.series {
            let _ = writeln!(text, "  - {{series: '{name}', values: '{}'}}", values(samples));
        }
        let end = self.steps * STEP;
        let _ = write!(
            text,
            "  promql_expr_test:\n  - expr: 'group by ({label}) ({query})'\n    eval_time: {end}s\n    exp_samples:\n"
        );
        for value in expected {
            let _ = writeln!(text, "    - {{labels: '{{{label}=\"{value}\"}}', value: 1}}");
        }
        let mut command = promtool();
        command.args(["test", "rules"]).arg(directory.write("scenario.yaml", &text));
        run("promtool", command, PATIENCE)
    }
}

fn values(samples: &[Sample]) -> String {
    let texts = samples.iter().map(|sample| match sample {
        Sample::Is(value) => value.to_string(),
        Sample::Stale => "stale".to_owned(),
        Sample::Missing => "_".to_owned(),
    });
    texts.collect::<Vec<_>>().join(" ")
}

const FOREVER: u64 = u64::MAX;

/// Returns a scenario with one permanent leader and two standbys.
fn healthy() -> Scenario {
    Scenario::of("prod", &[pod("a", &[(0, FOREVER)]), pod("b", &[]), pod("c", &[])])
}

/// Returns a scenario in which the leader is killed, its key expires, and a standby wins.
fn killed(unmarked: bool) -> Scenario {
    let dead = pod("a", &[(0, 605)]).alive(0, 605);
    let dead = if unmarked { dead.unmarked() } else { dead };
    Scenario::of("prod", &[dead, pod("b", &[(614, FOREVER)]), pod("c", &[])])
}

/// Returns a replica whose app crashes at once from the time `first` on. Its container lives for `lifetime` each time.
fn crash_loop(name: &'static str, first: u64, lifetime: u64) -> Pod {
    let mut pod = pod(name, &[]);
    let mut start = first;
    for back_off in [0, 10, 20, 40, 80, 160, 300, 300, 300] {
        pod.restarts.push((start + lifetime, start + lifetime + back_off));
        start += lifetime + back_off;
    }
    pod
}

/// Returns the events of a healthy cluster, each with the alerts that it is expected to fire.
fn healthy_scenarios() -> Vec<(&'static str, Scenario, &'static [&'static str])> {
    let gap = |from: u64, to: u64, patterns: &[&str], sample: Sample, scenario: Scenario| {
        scenario.map_samples(patterns, move |at, was| if (from..to).contains(&at) { sample } else { was })
    };
    let rollout = [
        pod("a", &[(0, 300)]).alive(0, 301),
        pod("b", &[(300, 360)]).alive(0, 361),
        pod("c", &[(360, 420)]).alive(0, 421),
        pod("d", &[(420, FOREVER)]).alive(302, FOREVER),
        pod("e", &[]).alive(362, FOREVER),
        pod("f", &[]).alive(422, FOREVER),
    ];
    // A pod is replaced by one with another name, which leads at once.
    let renamed = [
        pod("a", &[(0, 600)]).alive(0, 600).unmarked(),
        pod("a2", &[(601, FOREVER)]).alive(600, FOREVER),
        pod("b", &[]),
    ];
    vec![
        ("no event", healthy(), &[]),
        ("a killed leader", killed(false), &[]),
        ("a killed leader whose series end without a staleness marker", killed(true), &[]),
        ("failed scrapes of the leader", gap(600, 780, &["pod=\"a\""], Sample::Stale, healthy()), &[]),
        ("failed scrapes of all", gap(600, 690, &["redleader"], Sample::Stale, healthy()), &[]),
        (
            "a handover of 1 s",
            Scenario::of("prod", &[pod("a", &[(0, 612)]), pod("b", &[(613, FOREVER)]), pod("c", &[])]),
            &[],
        ),
        ("a rollout", Scenario::of("prod", &rollout), &[]),
        ("a restart under another name", Scenario::of("prod", &renamed), &[]),
        (
            "two releases in two namespaces",
            healthy().and(Scenario::of("test", &[pod("a", &[(0, FOREVER)]), pod("b", &[])])),
            &[],
        ),
        ("a restart of Prometheus", gap(600, 720, &["{"], Sample::Missing, healthy()), &[]),
        (
            "all targets gone",
            healthy().map_samples(&["redleader"], |at, was| if at < 600 { was } else { Sample::Stale }),
            &["RedleaderReplicasGone"],
        ),
    ]
}

fn is_success(output: &Output) -> bool {
    output.code == 0 && output.stdout.contains("SUCCESS")
}

/// Returns the names of the alerts in the rules file.
pub(crate) fn alerts() -> BTreeSet<String> {
    RULES.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs prometheus"]
fn the_promtool_tests_of_the_chart_pass_and_each_alert_has_two() {
    let mut command = promtool();
    command.args(["check", "rules", "--lint-fatal", "charts/redleader-monitoring/files/rules.yaml"]);
    let checked = run("promtool", command, PATIENCE);
    assert_eq!((checked.code, checked.stderr.as_str()), (0, ""), "{checked:?}");
    let files: Vec<_> = std::fs::read_dir(TESTS).unwrap().map(|entry| entry.unwrap().path()).collect();
    let mut command = promtool();
    command.args(["test", "rules"]).args(&files);
    let output = run("promtool", command, PATIENCE);
    assert!(output.code == 0 && output.stdout.matches("SUCCESS").count() == files.len(), "{output:?}");
    let texts: String = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    for alert in alerts() {
        for result in ["fires", "is silent"] {
            assert!(texts.contains(&format!("- name: \"{alert} {result}: ")), "no test in which {alert} {result}");
        }
    }
}

/// An alert on the sum of leaders would misfire in these scenarios.
///
/// Reported against another project: <https://github.com/cloudfoundry/prometheus-boshrelease/issues/63>
#[test]
#[ignore = "needs prometheus"]
fn no_alert_of_prometheus_fires_in_a_healthy_cluster() {
    for (what, scenario, fires) in healthy_scenarios() {
        let output = scenario.check(RULES, fires);
        assert!(is_success(&output), "{what}: {output:?}");
    }
    figure("scenarios in which no alert fires", &healthy_scenarios().len().to_string());
}

#[test]
#[ignore = "needs prometheus"]
fn each_alert_of_prometheus_fires_on_its_fault() {
    // The chart's promtool tests cover the faults of the other alerts.
    for (alert, pods) in [
        ("RedleaderNoLeader", [pod("a", &[(0, 600)]), pod("b", &[])]),
        ("RedleaderTwoLeaders", [pod("a", &[(0, 635)]), pod("b", &[(605, FOREVER)])]),
    ] {
        let output = Scenario::of("prod", &pods).check(RULES, &[alert]);
        assert!(is_success(&output), "{alert}: {output:?}");
    }
}

/// No scrape sees the leaderships or their counters. The timing decides which containers it sees at all.
#[test]
#[ignore = "needs prometheus"]
fn an_alert_of_prometheus_fires_in_a_crash_loop_whatever_the_scrapes_see() {
    let lifetimes = [0, STEP, 2 * STEP, SCRAPE];
    let loops = lifetimes.into_iter().flat_map(|lifetime| [0, STEP, 2 * STEP].map(|phase| (lifetime, MINUTE + phase)));
    let loops: Vec<(u64, u64, usize)> =
        loops.flat_map(|(life, first)| [1, 2].map(|count| (life, first, count))).collect();
    let namespace = |(lifetime, first, replicas): &(u64, u64, usize)| format!("n-{lifetime}-{first}-{replicas}");
    let scenarios = loops.iter().map(|timing @ (lifetime, first, replicas)| {
        let mut pods = [crash_loop("a", *first, *lifetime), crash_loop("b", *first, *lifetime)];
        pods[0].leaderships.push((0, *first));
        Scenario { steps: 11 * MINUTE / STEP, ..Scenario::of(&namespace(timing), &pods[..*replicas]) }
    });
    let alerts = r#"ALERTS{alertstate="firing", alertname=~"RedleaderReplicas(Restarting|Gone)"}"#;
    let expected = loops.iter().map(namespace).collect::<Vec<_>>();
    let output = scenarios.reduce(Scenario::and).unwrap().evaluate(RULES, alerts, "namespace", &expected);
    assert!(is_success(&output), "{output:?}");
}

/// Each entry is a broken rule and the scenario that has to detect it.
#[test]
#[ignore = "needs prometheus"]
fn the_prometheus_scenarios_detect_broken_rules() {
    let broken = [
        (RULES.replace(" > time() - 90", ""), "a dead leader without a staleness marker"),
        (
            RULES.replace("holder!=\"foreign\"}) < 90)", "holder!=\"foreign\"}))"),
            "a dead leader without a staleness marker",
        ),
        (RULES.replace("holder!=", "holder="), "failed scrapes of the leader"),
        (RULES.replace("timestamp > 120", "timestamp > 10"), "failed scrapes of all"),
        (RULES.replace("> time() - 86400", "> time()"), "all targets gone"),
        (RULES.replace("[1m])) + 2", "[1m])) - 60"), "a handover of 1 s"),
        (RULES.replace("increase15m > 5", "increase15m > 2"), "a rollout"),
        (RULES.replace("(cluster, namespace, lock", "(lock"), "two releases in two namespaces"),
    ];
    let gone = Scenario::of("prod", &[pod("a", &[(0, 785)]).alive(0, 785).unmarked(), pod("b", &[]), pod("c", &[])]);
    assert!(is_success(&gone.check(RULES, &["RedleaderNoLeader"])));
    let mut scenarios = healthy_scenarios();
    scenarios.push(("a dead leader without a staleness marker", gone, &["RedleaderNoLeader"]));
    for (rules, name) in broken {
        assert_ne!(rules, RULES, "{name}: nothing was changed");
        let (_, scenario, fires) = scenarios.iter().find(|(what, _, _)| *what == name).unwrap();
        let output = scenario.check(&rules, fires);
        assert!(!is_success(&output), "{name} misses the broken rule: {output:?}");
    }
}
