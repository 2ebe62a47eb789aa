//! The alerts under random scrape phases. One Prometheus has many locks, and each is scraped at its own times.
//!
//! `SEED=7` selects other phases and events.

use std::fmt::Write as _;
use std::time::Duration;

use test_support::{Output, Rng, TempDir, figure, promtool, run, scale};

const PATIENCE: Duration = Duration::from_secs(300);
/// The validity right after an extend, and the interval between extends, in seconds with the default TTL.
const VALID_FOR: f64 = 7.2;
const EXTEND_EVERY: f64 = 2.0;

fn phases() -> u64 {
    scale().pick(2, 120)
}

/// One leadership of the replica in a slot, in seconds since the beginning.
struct Leadership {
    slot: usize,
    from: f64,
    to: f64,
    token: u64,
}

/// A pod in one of three slots, and the times between which it runs.
struct Pod {
    slot: usize,
    name: String,
    runs: Vec<(f64, f64)>,
    /// The offset of its wall clock, in seconds.
    clock: f64,
}

/// One lock with its replicas, and how they are scraped.
struct SimulatedLock {
    cluster: &'static str,
    lock: String,
    pods: Vec<Pod>,
    leaderships: Vec<Leadership>,
    interval: u64,
    /// Two jobs if each pod is scraped twice.
    jobs: &'static [&'static str],
}

impl SimulatedLock {
    fn pod(slot: usize, name: String, from: f64, rng: &mut Rng) -> Pod {
        Pod { slot, name, runs: vec![(from, f64::MAX)], clock: seconds(rng, -20_000, 20_000) }
    }

    /// Writes the series of all pods for `length` seconds, with a sample or a gap for each second.
    fn write(&self, length: u64, rng: &mut Rng, text: &mut String) {
        for (pod, job) in self.pods.iter().flat_map(|pod| self.jobs.iter().map(move |job| (pod, job))) {
            let phase = rng.between(0, self.interval);
            let since_extend = seconds(rng, 0, 2000);
            let labels = format!(
                "{{cluster=\"{}\", namespace=\"prod\", lock=\"{}\", pod=\"{}\", instance=\"{}:9797\", job=\"{job}\"}}",
                self.cluster, self.lock, pod.name, pod.name
            );
            let runs = |at: f64| pod.runs.iter().any(|(from, to)| (*from..*to).contains(&at));
            let led = |at: f64| {
                self.leaderships.iter().find(|led| led.slot == pod.slot && (led.from..led.to).contains(&at) && runs(at))
            };
            let extended = |at: f64, led: &Leadership| {
                let ago = (at + since_extend).rem_euclid(EXTEND_EVERY).min(at - led.from);
                at - ago + pod.clock
            };
            let mut add = |name: &str, value: &dyn Fn(f64) -> Option<f64>| {
                let _ = write!(text, "  - {{series: 'redleader_{name}{labels}', values: '");
                let (mut gap, mut is_present) = (0, false);
                for at in 0..=length {
                    let found = (at % self.interval == phase).then(|| value(at as f64));
                    if !matches!(found, Some(value) if value.is_some() || is_present) {
                        gap += 1;
                        continue;
                    }
                    if gap > 0 {
                        let _ = write!(text, "_x{gap} ");
                        gap = 0;
                    }
                    let value = found.flatten();
                    is_present = value.is_some();
                    let _ = match value {
                        Some(value) => write!(text, "{value} "),
                        None => write!(text, "stale "),
                    };
                }
                let _ = writeln!(text, "_'}}");
            };
            add("is_leader", &|at| runs(at).then_some(f64::from(u8::from(led(at).is_some()))));
            add("leader_since_timestamp_seconds", &|at| led(at).map(|led| led.from + pod.clock));
            add("last_extend_timestamp_seconds", &|at| led(at).map(|led| extended(at, led)));
            add("lease_expiry_timestamp_seconds", &|at| led(at).map(|led| extended(at, led) + VALID_FOR));
            add("fencing_token", &|at| led(at).map(|led| led.token as f64));
        }
    }
}

fn seconds(rng: &mut Rng, low: i64, high: i64) -> f64 {
    let span = u64::try_from(high - low).unwrap();
    (low + i64::try_from(rng.between(0, span)).unwrap()) as f64 / 1000.0
}

/// Runs promtool on the locks, and checks the results of the queries at the given times.
fn check(locks: &[SimulatedLock], length: u64, rng: &mut Rng, queries: &[(&str, u64, String)]) -> Output {
    let directory = TempDir::new();
    let rules = directory.write("rules.yaml", crate::monitoring::dashboards::RULES);
    let mut text = format!("rule_files: [{}]\nevaluation_interval: 15s\n", rules.display());
    text.push_str("tests:\n- interval: 1s\n  input_series:\n");
    for simulated in locks {
        simulated.write(length, rng, &mut text);
    }
    text.push_str("  promql_expr_test:\n");
    for (expression, at, samples) in queries {
        let _ = writeln!(text, "  - {{expr: '{expression}', eval_time: {at}s, exp_samples: [{samples}]}}");
    }
    let mut command = promtool();
    command.args(["test", "rules"]).arg(directory.write("phases.yaml", &text));
    run("promtool", command, PATIENCE)
}

fn assert_success(output: &Output, what: &str) {
    let end = output.stderr.len().min(3000);
    assert!(output.code == 0 && output.stdout.contains("SUCCESS"), "{what}: {}", &output.stderr[..end]);
}

#[test]
#[ignore = "needs prometheus"]
fn two_leaders_are_reported_within_a_minute_at_every_phase() {
    let mut rng = Rng::seeded("two_leaders");
    let mut count = 0;
    for interval in [15, 30] {
        // The evaluations have a phase as well.
        let begin = 180 + rng.between(0, 15);
        let mut locks = Vec::new();
        for phase in 0..phases() {
            for (first, second) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
                let pods = (0..3).map(|slot| SimulatedLock::pod(slot, format!("app-{slot}"), 0.0, &mut rng)).collect();
                let leaderships = vec![
                    Leadership { slot: first, from: 0.0, to: f64::MAX, token: 7 },
                    Leadership { slot: second, from: begin as f64, to: f64::MAX, token: 8 },
                ];
                let lock = format!("job-{phase}-{first}-{second}");
                locks.push(SimulatedLock { cluster: "eu", lock, pods, leaderships, interval, jobs: &["app"] });
            }
        }
        let fires = "count by (alertname) (ALERTS{alertstate=\"firing\"})";
        let all = format!("{{labels: \"{{alertname=\\\"RedleaderTwoLeaders\\\"}}\", value: {}}}", locks.len());
        let queries = [(fires, begin, String::new()), (fires, begin + 60, all)];
        assert_success(&check(&locks, begin + 60, &mut rng, &queries), &format!("every {interval} s"));
        count += locks.len();
    }
    figure("two leaders reported within a minute", &format!("{count} of {count}, scraped every 15 and 30 s"));
}

/// Generates an hour with a handover, crash or drain about every five minutes.
fn busy_hour(index: u64, interval: u64, length: u64, rng: &mut Rng) -> SimulatedLock {
    let mut pods: Vec<Pod> = (0..3).map(|slot| SimulatedLock::pod(slot, format!("app-{slot}"), 0.0, rng)).collect();
    let (mut at, mut slot, mut token) = (0.0, 0, 1_700_000_000_000_000 + index);
    let mut leaderships = Vec::new();
    while at < length as f64 {
        let end = at + seconds(rng, 200_000, 400_000);
        leaderships.push(Leadership { slot, from: at, to: end, token });
        let current = pods.iter_mut().rfind(|pod| pod.slot == slot).unwrap();
        let gap = match rng.between(0, 3) {
            // The leader resigns.
            0 => seconds(rng, 2, 1000),
            // The leader is killed and its container restarts. The lock is free once the TTL has passed.
            1 => {
                current.runs.last_mut().unwrap().1 = end;
                current.runs.push((end + seconds(rng, 500, 20_000), f64::MAX));
                seconds(rng, 6000, 9000)
            }
            // The leader's pod is replaced.
            _ => {
                current.runs.last_mut().unwrap().1 = end + 0.1;
                let name = format!("app-{slot}-{}", pods.len());
                pods.push(SimulatedLock::pod(slot, name, end + seconds(rng, 1000, 30_000), rng));
                seconds(rng, 2, 1000)
            }
        };
        at = end + gap;
        slot = (slot + 1 + rng.index(2)) % 3;
        token += 300_000_000;
    }
    // Each lock exists in two clusters, and half of all pods are scraped by two jobs.
    let cluster = if index.is_multiple_of(2) { "eu" } else { "us" };
    let jobs: &[&str] = if index % 4 < 2 { &["app"] } else { &["app", "pods"] };
    SimulatedLock { cluster, lock: format!("job-{interval}-{}", index / 2), pods, leaderships, interval, jobs }
}

#[test]
#[ignore = "needs prometheus"]
fn no_alert_fires_in_an_hour_of_handovers_crashes_and_drains() {
    let mut rng = Rng::seeded("busy_hour");
    let length = 3600;
    let locks: Vec<SimulatedLock> = (0..2 * phases())
        .map(|index| busy_hour(index / 2, if index.is_multiple_of(2) { 15 } else { 30 }, length, &mut rng))
        .collect();
    let ever_fired = "count by (alertname) (count_over_time(ALERTS{alertstate=\"firing\"}[1h]))";
    let max_leaders = "max(max_over_time(namespace_lock:redleader_leaders:count[1h]))";
    let one = "{labels: \"{}\", value: 1}".to_owned();
    let queries = [(ever_fired, length, String::new()), (max_leaders, length, one)];
    assert_success(&check(&locks, length, &mut rng, &queries), "an hour");
    let changes: usize = locks.iter().map(|simulated| simulated.leaderships.len() - 1).sum();
    figure("an hour without an alert", &format!("{} locks, {changes} changes of the leader", locks.len()));
}
