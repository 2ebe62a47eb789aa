//! redleader and real client-go on a troubled API server, side by side, with their default timers.
//!
//! Trials that set `is_direct` use only the API server's own mechanisms. The others use the fault proxy.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::Duration;

use axum::http::Method;
use serde_json::json;

use super::trial::{Outcome, TTL, Trial, concurrently};
use crate::admission::{DeadWebhook, replace_annotations};
use crate::api_proxy::{ApiFault, Once};
use crate::cluster::{Cluster, HOST};
use crate::lease_fixture::{Contender, LeaseFixture, Side};
use test_support::figures::{figure, setting};
use test_support::wait::let_time_pass;
use test_support::{Account, Certificates, scale};

const SECOND: Duration = Duration::from_secs(1);
/// The time that a busy host may add to one election.
const SLACK: Duration = Duration::from_secs(4);
/// An outage in which requests are never answered.
const HANGING: ApiFault = ApiFault::Stalled(Duration::from_mins(2));
/// Gatekeeper's default webhook timeout.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(3);

/// The expected outcome for redleader.
#[derive(Clone, Copy)]
enum Expected {
    /// The first leader stays.
    Stays,
    /// No leadership is lost, and each of the trial's elections takes at most this many seconds.
    Elects(u64),
    /// Nobody leads.
    BacksOff,
}

/// The name of a trial, its steps and its expected outcome.
type Row = (&'static str, fn(&mut Trial<'_>), Expected);

const ROWS: [Row; 16] = [
    ("outage-refusing", |trial| outages(trial, ApiFault::Refused, SECOND * 7), Expected::Stays),
    ("outage-hanging", |trial| outages(trial, HANGING, SECOND * 7), Expected::Stays),
    ("throttled", |trial| lasting(trial, ApiFault::Throttled(40)), Expected::Stays),
    ("throttled-release", throttled_release, Expected::Elects(0)),
    ("one-of-two-429", |trial| lasting(trial, ApiFault::OneOfTwo(429)), Expected::Stays),
    ("one-of-two-500", |trial| lasting(trial, ApiFault::OneOfTwo(500)), Expected::Stays),
    ("new-ca", new_ca, Expected::Stays),
    ("own-load", own_load, Expected::Stays),
    ("dead-webhook", dead_webhook, Expected::Stays),
    ("dead-webhook-start", dead_webhook_at_start, Expected::Elects(WEBHOOK_TIMEOUT.as_secs())),
    ("annotated", annotated, Expected::Elects(TTL.as_secs())),
    // While its watch lags, a standby polls every 2 s.
    ("lagging-watch", lagging_watch, Expected::Elects(TTL.as_secs() + 2)),
    ("mutated", mutated, Expected::Stays),
    ("mutated-start", mutated_at_start, Expected::BacksOff),
    ("lost-reply", lost_reply, Expected::Stays),
    ("silent-watch", silent_watch, Expected::Elects(0)),
];

/// Returns the duration of a lasting fault.
fn window() -> Duration {
    SECOND * scale().pick(40, 240)
}

/// Returns the number of times that a single fault is injected.
fn repeats() -> u32 {
    scale().pick(1, 5)
}

/// Runs all trials, or those whose names contain the value of TRIAL.
pub fn compare(cluster: &Cluster) {
    let rows = ROWS.into_iter().filter(|row| row.0.contains(&setting("TRIAL").unwrap_or_default()));
    let passed = concurrently(rows, |(name, steps, expected)| {
        let mut trials = [Side::Redleader, Side::ClientGo].map(|side| Trial::new(cluster, name, side, TTL));
        // A failed trial prints the logs of its own replicas, and lets the others finish.
        let run = AssertUnwindSafe(move || {
            let outcomes = concurrently(&mut trials, |trial| {
                steps(trial);
                trial.outcome()
            });
            figure(&format!("troubled API server, {name}"), &format!("{}; client-go {}", outcomes[0], outcomes[1]));
            check(name, &trials[0], expected, outcomes[0], outcomes[1]);
        });
        catch_unwind(run).map_err(|_| name)
    });
    let failed: Vec<_> = passed.into_iter().filter_map(Result::err).collect();
    assert!(failed.is_empty(), "failed trials: {failed:?}");
}

/// Checks the bound that follows from redleader's timers. It is at most the bound that follows from client-go's, while
/// a single sample of client-go depends on its jitter.
fn check(name: &str, trial: &Trial<'_>, expected: Expected, ours: Outcome, theirs: Outcome) {
    let bound = match expected {
        Expected::Stays => Duration::ZERO,
        Expected::Elects(seconds) => (Duration::from_secs(seconds) + SLACK) * trial.elections(),
        Expected::BacksOff => return backs_off(trial),
    };
    assert!(
        ours.lost == 0 && ours.leaderless <= bound,
        "{name}: {ours}, expected at most {bound:?}; client-go {theirs}"
    );
}

fn backs_off(trial: &Trial<'_>) {
    assert_eq!(trial.fixture.work.lines(), [], "a leader worked although its token was not stored");
    for Contender { replica, .. } in &trial.contenders {
        let is_named = |text: &str| text.contains("admission");
        assert!(replica.log().iter().any(|line| is_named(&line.json.to_string())), "the log names the cause");
    }
    let lease = trial.fixture.cluster.get(&trial.fixture.path()).expect("the Lease exists");
    let transitions = lease["spec"]["leaseTransitions"].as_u64().expect("a count");
    figure("troubled API server, mutated-start", &format!("{transitions} transitions in {:?}", window()));
    // Each of the two replicas tries once per TTL, and the outcome is awaited after the window.
    assert!(transitions <= 2 * (window().as_secs() / TTL.as_secs() + 2), "{transitions} transitions");
}

/// Checks the outage tolerance in docs/concepts/timing.md. The documented lengths are one second below what the
/// timers allow on an idle host. MARGINS_MS holds other margins, separated by commas.
pub fn tolerance(cluster: &Cluster) {
    let margins = setting("MARGINS_MS").unwrap_or_else(|| "1000".to_owned());
    let margins = margins.split(',').map(|margin| margin.parse::<u64>().expect("milliseconds"));
    let lengths = margins.flat_map(|margin| [(15, 8500 - margin), (60, 34_000 - margin)]);
    let rows = lengths.flat_map(|length| [(length, "refusing", ApiFault::Refused), (length, "hanging", HANGING)]);
    concurrently(rows, |((ttl, length_ms), name, fault)| {
        let mut trial = Trial::new(cluster, &format!("tolerance-{name}-{length_ms}"), Side::Redleader, SECOND * ttl);
        outages(&mut trial, fault, Duration::from_millis(length_ms));
        let outcome = trial.outcome();
        figure(&format!("a TTL of {ttl} s, {} × {length_ms} ms {name}", repeats()), &outcome.to_string());
        assert_eq!(outcome.lost, 0, "{name} for {length_ms} ms");
    });
}

fn outages(trial: &mut Trial<'_>, fault: ApiFault, length: Duration) {
    trial.elect();
    (0..repeats()).for_each(|_| trial.outage(fault, length));
}

fn lasting(trial: &mut Trial<'_>, fault: ApiFault) {
    trial.elect();
    trial.set(fault);
    let_time_pass("the fault lasts", window());
}

fn throttled_release(trial: &mut Trial<'_>) {
    trial.elect();
    for _ in 0..repeats() {
        trial.replace_leader(|leader| {
            after_extend(leader);
            let _arrival = leader.proxy.arm(Method::PUT, Once::Throttle);
            leader.replica.term();
        });
    }
}

/// Restarts the API server with a certificate from a new CA, which the pods already have in their files.
fn new_ca(trial: &mut Trial<'_>) {
    let ca = Certificates::generate();
    let (certificate, key) = ca.issue("api", Some(&format!("subjectAltName=IP:{HOST}\n")), None);
    trial.elect();
    trial.fixture.trust(&ca.ca());
    trial.contenders.iter().for_each(|contender| contender.proxy.set_certificate(&certificate, &key));
    trial.set(ApiFault::Refused);
    let_time_pass("the proxies close their connections", SECOND / 2);
    trial.set(ApiFault::None);
    let_time_pass("the fault lasts", window());
}

/// Lets the app's own requests fill the priority level of its service account. Six clients share three seats, and a
/// webhook holds each request for one second, so a request for the Lease queues for a little over a second.
fn own_load(trial: &mut Trial<'_>) {
    const CLIENTS: u32 = 6;
    trial.fixture.is_direct = true;
    let configmaps = trial.fixture.configmaps();
    trial.fixture.create(&configmaps, &json!({"metadata": {"name": "load"}}));
    trial.fixture.allow_configmaps("patch");
    add_priority_level(&trial.fixture);
    let _webhook = DeadWebhook::register(&trial.fixture, &configmaps, SECOND);
    trial.elect();
    let (fixture, until) = (&trial.fixture, redleader::clock::now() + window());
    let user = format!("Impersonate-User: system:serviceaccount:{}:{}", fixture.namespace, Account::LEASE);
    let served = concurrently(0..CLIENTS, |client| {
        let_time_pass("the seats become free at even intervals", SECOND * client / 3);
        let patch = || fixture.cluster.patch_as(&user, &format!("{configmaps}/load"), &json!({}));
        std::iter::from_fn(|| (redleader::clock::now() < until).then(patch)).filter(Result::is_ok).count()
    });
    // Without a queue, each client would be served once per second.
    let (served, seconds) = (served.iter().sum::<usize>() as u64, window().as_secs());
    assert!((seconds..seconds * 4).contains(&served), "{served} requests of the load in {seconds} s");
}

/// Gives the service account the smallest priority level, which has three of the API server's 600 seats.
fn add_priority_level(fixture: &LeaseFixture<'_>) {
    const API: &str = "/apis/flowcontrol.apiserver.k8s.io/v1";
    let name = &fixture.namespace;
    let response = json!({"type": "Queue", "queuing": {"queues": 1, "handSize": 1, "queueLengthLimit": 50}});
    let limited = json!({"nominalConcurrencyShares": 1, "borrowingLimitPercent": 0, "limitResponse": response});
    let level = json!({"metadata": {"name": name}, "spec": {"type": "Limited", "limited": limited}});
    fixture.create(&format!("{API}/prioritylevelconfigurations"), &level);
    let rule = json!({
        "subjects": [{"kind": "ServiceAccount", "serviceAccount": {"namespace": name, "name": Account::LEASE}}],
        "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"]}],
    });
    let spec = json!({"priorityLevelConfiguration": {"name": name}, "matchingPrecedence": 1000, "rules": [rule]});
    fixture.create(&format!("{API}/flowschemas"), &json!({"metadata": {"name": name}, "spec": spec}));
}

fn dead_webhook(trial: &mut Trial<'_>) {
    trial.fixture.is_direct = true;
    trial.elect();
    let _webhook = DeadWebhook::register(&trial.fixture, &trial.fixture.leases(), WEBHOOK_TIMEOUT);
    let_time_pass("the fault lasts", window());
}

fn dead_webhook_at_start(trial: &mut Trial<'_>) {
    trial.fixture.is_direct = true;
    let _webhook = DeadWebhook::register(&trial.fixture, &trial.fixture.leases(), WEBHOOK_TIMEOUT);
    trial.start_both();
    let_time_pass("the fault lasts", window());
}

/// Loses the leader's host while another controller changes an annotation every 10 s.
fn annotated(trial: &mut Trial<'_>) {
    trial.elect();
    let (cluster, path) = (trial.fixture.cluster, trial.fixture.path());
    thread::scope(|scope| {
        let failovers = scope.spawn(|| (0..repeats()).for_each(|_| trial.replace_leader(lose_host)));
        for count in (0..).take_while(|_| !failovers.is_finished()) {
            if count % 10 == 0 {
                cluster.patch(&path, &json!({"metadata": {"annotations": {"scanned": count.to_string()}}}));
            }
            let_time_pass("the controller's interval", SECOND);
        }
    });
}

fn lagging_watch(trial: &mut Trial<'_>) {
    trial.elect();
    for _ in 0..repeats() {
        trial.set(ApiFault::LaggingWatch(TTL));
        let_time_pass("old events are on their way", TTL);
        trial.replace_leader(lose_host);
    }
}

fn mutated(trial: &mut Trial<'_>) {
    trial.fixture.is_direct = true;
    trial.elect();
    replace_annotations(&trial.fixture);
    let_time_pass("the fault lasts", window());
}

fn mutated_at_start(trial: &mut Trial<'_>) {
    trial.fixture.is_direct = true;
    replace_annotations(&trial.fixture);
    trial.start_both();
    let_time_pass("the fault lasts", window());
}

/// Loses the reply to an extend, while RBAC forbids a watch and each answer takes 1.1 s.
fn lost_reply(trial: &mut Trial<'_>) {
    trial.fixture.forbid_watch();
    trial.elect();
    // The proxy delays a response's headers, and then its body.
    trial.set(ApiFault::Slow(Duration::from_millis(550)));
    for _ in 0..repeats() {
        trial.roles().0.proxy.on_next(Method::PUT, Once::LoseReply);
        let_time_pass("a leadership without an extend ends", TTL);
        trial.fixture.working();
    }
}

/// Stops the leader just after a read of the standby, whose watch has been silent for one TTL.
fn silent_watch(trial: &mut Trial<'_>) {
    trial.elect();
    for _ in 0..repeats() {
        let_time_pass("the standby's watch is open", SECOND * 2);
        let standby = &trial.roles().1.proxy;
        standby.silence_watches();
        let_time_pass("a lock check shows what the watch has missed", TTL);
        standby.on_next(Method::GET, Once::Pass);
        let_time_pass("the read is answered", SECOND / 4);
        trial.replace_leader(|leader| leader.replica.term());
    }
}

fn after_extend(leader: &Contender) {
    leader.proxy.on_next(Method::PUT, Once::Pass);
    let_time_pass("the extend is answered", SECOND / 2);
}

/// Partitions and kills the leader just after an extend, so that nothing releases the Lease.
fn lose_host(leader: &Contender) {
    after_extend(leader);
    leader.proxy.set(ApiFault::Refused);
    leader.replica.kill9();
}
