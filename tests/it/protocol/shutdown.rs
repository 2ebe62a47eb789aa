//! A request that is in flight when a replica stops does not recreate its key.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use test_support::{
    Proxy, ReplicaOptions, Rng, SOON, Servers, boot_ms, figure, let_time_pass, percentile, scale, wait_until,
};

/// The delay of requests and of replies. A round takes twice as long, which is less than the node timeout.
const DELAY: Duration = Duration::from_millis(300);
const TTL: Duration = Duration::from_secs(4);
const SETTINGS: [&str; 4] = ["--ttl", "4s", "--node-timeout", "1s"];
const PARALLEL_RUNS: usize = 10;

/// State that all runs share.
struct Fixture {
    nodes: Servers,
    proxies: Vec<Proxy>,
    /// Runs in which the stopped replica had held the lock.
    held: AtomicUsize,
    /// Runs in which an acquire or an extend was in flight.
    in_flight: AtomicUsize,
    gaps: Mutex<Vec<f64>>,
}

/// A replica that shuts down leaves no key, even if an acquire or an extend is in flight (rules 5, 6 and 14).
///
/// Reported against another project: <https://github.com/redisson/redisson/issues/7272>
#[test]
#[ignore = "needs redis"]
fn no_key_is_left_behind_whatever_was_in_flight() {
    // The delay keeps requests in flight for long enough that a shutdown at a random time often meets one.
    let nodes = Servers::start(3);
    let proxies: Vec<Proxy> = nodes.iter().map(|node| Proxy::start(&node.address())).collect();
    for proxy in &proxies {
        proxy.delay(DELAY);
    }
    let held = AtomicUsize::new(0);
    let in_flight = AtomicUsize::new(0);
    let gaps = Mutex::new(Vec::new());
    let fixture = Fixture { nodes, proxies, held, in_flight, gaps };

    // Each thread has its own lock, so that the runs can share the nodes.
    let seed = Rng::seeded("no_key_is_left_behind_whatever_was_in_flight").next_u64();
    let runs = scale().pick(2, 100) * PARALLEL_RUNS;
    std::thread::scope(|scope| {
        for slot in 0..PARALLEL_RUNS {
            let fixture = &fixture;
            scope.spawn(move || {
                let mut rng = Rng::new(seed ^ slot as u64);
                let lock = format!("job-{slot}");

                // The nodes know the lock before the first run, so that no run waits for a quarantine.
                let first = ReplicaOptions::new(&lock, "first", &fixture.nodes.urls()).args(SETTINGS).start();
                first.wait_elected(1, SOON);
                first.term();
                assert_eq!(first.wait_exit(SOON), 0);

                for run in 0..runs / PARALLEL_RUNS {
                    stop_one_replica(fixture, &lock, run, &mut rng);
                }
            });
        }
    });

    let gaps = fixture.gaps.lock().unwrap().clone();
    let held = fixture.held.load(Ordering::SeqCst);
    let in_flight = fixture.in_flight.load(Ordering::SeqCst);
    let p = |rank| percentile(&gaps, rank).unwrap_or(f64::NAN);
    figure(
        "shutdown with requests in flight",
        &format!(
            "{runs} runs, the lock was held in {held}, a round was in flight in {in_flight}; \
             from exit to the next leader p50 {} ms, p99 {} ms",
            p(50),
            p(99)
        ),
    );

    // The times are random, so check that enough runs have covered the cases that matter.
    assert!(
        held >= runs / 5 && in_flight >= runs / 5,
        "too few runs stopped a holder, or a replica with a request in flight"
    );
}

/// Stops a replica at a random time, and asserts that its keys stay deleted and that another replica takes over.
fn stop_one_replica(fixture: &Fixture, lock: &str, run: usize, rng: &mut Rng) {
    let urls: Vec<String> = fixture.proxies.iter().map(Proxy::url).collect();
    let who = format!("a{run}");
    // Every second replica has a child that has to stop first.
    let a = ReplicaOptions::new(lock, &who, &urls).args(SETTINGS);
    let a = if run.is_multiple_of(2) { a.child(["sleep", "600"]) } else { a }.start();

    // The handshake, lock check and acquire take 600 ms each. After that, an extend is in flight for 600 ms of every
    // second.
    let at = rng.duration(Duration::from_millis(1000), Duration::from_millis(6000));
    let_time_pass("a random phase of check, acquire or extend", at - Duration::from_millis(400));

    let holds = || fixture.nodes.values(lock).iter().flatten().any(|value| value.starts_with(&format!("{who}:")));
    // If the lock is held already, the other replica waits for it. Otherwise it could win before this one stops.
    let waits = holds();
    let options = || ReplicaOptions::new(lock, &format!("b{run}"), &fixture.nodes.urls()).args(SETTINGS);
    let early = waits.then(|| options().start());
    let_time_pass("the rest of the phase", Duration::from_millis(400));

    // Record which cases this run covers. Only an acquire and an extend have twelve arguments.
    let is_in_flight = fixture.proxies[0].seen().iter().rev().take(400).any(|seen| {
        let is_ours = seen.args.get(5).is_some_and(|owner| owner.starts_with(format!("{who}:").as_bytes()));
        is_ours && seen.args.len() == 12 && boot_ms() - seen.boot_ms < 600
    });
    fixture.held.fetch_add(usize::from(holds()), Ordering::SeqCst);
    fixture.in_flight.fetch_add(usize::from(is_in_flight), Ordering::SeqCst);

    // The replica must finish its release before it exits.
    a.term();
    let b = early.unwrap_or_else(|| options().start());
    assert_eq!(a.wait_exit(SOON), 0, "{lock}: exit code of {who}");
    let exited_at = boot_ms();
    assert!(!holds(), "{lock}: a key of {who} exists after its exit: {:?}", fixture.nodes.values(lock));

    // The successor cannot lead before it has started, so its startup time is not part of the gap.
    let elected = b.wait_elected(1, SOON).number("boot_ms").expect("a boot_ms field");
    let gap = elected.saturating_sub(exited_at.max(b.logged("started")[0].at()));
    fixture.gaps.lock().unwrap().push(gap as f64);
    // The retry is the next lock check, within TTL/2 plus 20 %. The rest is a margin for a busy host.
    let retry = TTL * 6 / 10;
    assert!(gap <= retry.as_millis() as u64 + 1000, "{lock}: b leads {gap} ms after the exit of {who}");

    // A delayed acquire or extend must not recreate the key.
    let_time_pass("in-flight requests arrive", DELAY * 3);
    assert!(!holds(), "{lock}: a key of {who} came back: {:?}", fixture.nodes.values(lock));

    // The next run uses the same lock, and needs it free.
    b.term();
    assert_eq!(b.wait_exit(SOON), 0);
    wait_until("all keys are gone", SOON, || fixture.nodes.values(lock).iter().all(Option::is_none));
}

/// When a pod's grace period is over, the kubelet kills the app and sends SIGTERM to the sidecar at about the same
/// moment.
#[test]
#[ignore = "needs redis"]
fn the_lock_outlives_an_app_that_uses_up_its_grace_period() {
    outlives_the_app(Duration::from_secs(6));
}

/// With a grace period of 1 s, the kubelet kills the app a second after that SIGTERM.
#[test]
#[ignore = "needs redis"]
fn the_lock_outlives_an_app_with_one_second_of_grace() {
    outlives_the_app(Duration::from_secs(1));
}

fn outlives_the_app(grace: Duration) {
    let servers = Servers::start(1);
    let start = |identity: &str| {
        let replica = ReplicaOptions::new("slow-app", identity, &servers.urls()).args(SETTINGS).start();
        (identity == "a").then(|| replica.wait_elected(1, SOON));
        replica
    };
    let [a, b] = ["a", "b"].map(start);
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    assert_eq!(a.command(&["drain"]).code, 0);
    let_time_pass("the pod's grace period", grace);
    assert!(a.leads(), "the app may still be running");
    let signalled_at = boot_ms();
    a.term();
    let elected = b.wait_elected(1, SOON).number("boot_ms").unwrap();
    figure(
        &format!("from SIGTERM, {grace:?} after drain, to the next leader"),
        &format!("{} ms", elected - signalled_at),
    );
    assert!(elected - signalled_at >= 1000);
    assert_eq!(a.wait_exit(SOON), 0);
}
