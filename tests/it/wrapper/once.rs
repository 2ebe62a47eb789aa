//! A job that is started in many places and runs in one: `--wait-at-most` and `--keep-for`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use test_support::{
    Data, Mode, Proxy, Replica, ReplicaOptions, Rng, SLOW, Servers, TempDir, binary, boot_ms, figure, let_time_pass,
    run, scale, stays_true, wait_until,
};

const TTL: Duration = Duration::from_secs(2);
/// All starts within this time belong to the same round.
const START_WINDOW: Duration = Duration::from_secs(3);
/// The lock is kept for longer than a round, even on a busy host.
const KEPT: [&str; 2] = ["--keep-for", "6s"];

/// Starts a replica whose job is a script.
fn start(lock: &str, who: &str, urls: &[String], flags: &[&str], script: &str) -> Replica {
    let options = ReplicaOptions::new(lock, who, urls).args(["--ttl", "2s", "--node-timeout", "400ms"]);
    options.args(["--wait-at-most", "0s"]).args(flags.iter().copied()).child(["sh", "-c", script]).start()
}

/// Returns a script that appends the replica's identity to `file`.
fn record_run(file: &Path) -> String {
    format!("echo \"$REDLEADER_IDENTITY\" >> {}", file.display())
}

fn recorded_runs(file: &Path) -> Vec<String> {
    fs::read_to_string(file).unwrap_or_default().lines().map(str::to_owned).collect()
}

fn wait_for_runs(file: &Path, count: usize) {
    wait_until("the job has run", SLOW, || recorded_runs(file).len() == count);
}

/// Runs rounds of five starts at random moments. In each round the job runs once, and every replica exits with 0.
fn run_rounds(lock: &str, urls: &[String], rounds: usize) {
    let (directory, mut rng) = (TempDir::new(), Rng::seeded(lock));
    for round in 0..rounds {
        let file = directory.join(&round.to_string());
        let mut moments: Vec<u64> = (0..5).map(|_| rng.next_u64() % START_WINDOW.as_millis() as u64).collect();
        moments.sort_unstable();
        let mut last = 0;
        let start_at = |(number, moment): (usize, u64)| {
            let_time_pass("until the next replica starts", Duration::from_millis(moment - last));
            last = moment;
            start(lock, &format!("{lock}-{number}"), urls, &KEPT, &record_run(&file))
        };
        let replicas: Vec<Replica> = moments.into_iter().enumerate().map(start_at).collect();
        let codes: Vec<i32> = replicas.iter().map(|replica| replica.wait_exit(SLOW)).collect();
        assert_eq!(
            (codes, recorded_runs(&file).len()),
            (vec![0; 5], 1),
            "{lock}, round {round}: {:?}",
            recorded_runs(&file)
        );
    }
}

/// Restarts one node after another, and lets each regain its vote before the next one fails.
fn fail_one_by_one(nodes: &mut Servers, is_over: &AtomicBool) {
    for turn in 0.. {
        if is_over.load(Ordering::Acquire) {
            return;
        }
        let node = &mut nodes[turn % 3];
        node.kill();
        let_time_pass("a node is unavailable", TTL / 4);
        node.start_again(Data::Lost);
        let_time_pass("about two quarantines", TTL * 2);
    }
}

#[test]
#[ignore = "needs redis"]
fn one_of_five_replicas_runs_the_job_while_nodes_fail() {
    let mut nodes = Servers::start(3);
    let (urls, is_over) = (nodes.urls(), AtomicBool::new(false));
    let (locks, rounds) = (scale().pick(3, 10), scale().pick(2, 100));
    std::thread::scope(|scope| {
        let urls = &urls;
        let jobs: Vec<ScopedJoinHandle<'_, ()>> =
            (0..locks).map(|lock| scope.spawn(move || run_rounds(&format!("once-{lock}"), urls, rounds))).collect();
        scope.spawn(|| fail_one_by_one(&mut nodes, &is_over));
        let ends: Vec<_> = jobs.into_iter().map(ScopedJoinHandle::join).collect();
        is_over.store(true, Ordering::Release);
        for end in ends {
            end.unwrap();
        }
    });
    figure(
        "once",
        &format!("in {} rounds of 5 starts within {} s the job ran once", locks * rounds, START_WINDOW.as_secs()),
    );
}

#[test]
#[ignore = "needs redis"]
fn the_next_start_reruns_the_job_if_the_replica_that_keeps_the_lock_is_killed() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let (urls, file) = (nodes.urls(), directory.join("runs"));
    let keeper = start("killed", "a", &urls, &["--keep-for", "10m"], &record_run(&file));
    wait_for_runs(&file, 1);
    assert_eq!(start("killed", "b", &urls, &KEPT, &record_run(&file)).wait_exit(SLOW), 0);
    assert_eq!(recorded_runs(&file), ["a"], "the lock is kept after the end of the job");
    keeper.kill9();
    wait_until("the lock has expired", SLOW, || nodes.values("killed").iter().all(Option::is_none));
    assert_eq!(start("killed", "c", &urls, &["--keep-for", "1ms"], &record_run(&file)).wait_exit(SLOW), 0);
    assert_eq!(recorded_runs(&file), ["a", "c"]);
}

#[test]
#[ignore = "needs redis"]
fn a_failed_job_is_retried_by_the_next_start_unless_keep_after_is_any() {
    let (nodes, directory) = (Servers::start(3), TempDir::new());
    let (urls, file) = (nodes.urls(), directory.join("runs"));
    let fails = format!("{}; exit 7", record_run(&file));
    assert_eq!(start("fails", "a", &urls, &KEPT, &fails).wait_exit(SLOW), 7);
    let keeper = start("fails", "b", &urls, &["--keep-for", "6s", "--keep-after", "any"], &fails);
    wait_for_runs(&file, 2);
    assert_eq!(start("fails", "c", &urls, &["--if-held", "3"], &fails).wait_exit(SLOW), 3);
    assert_eq!(keeper.wait_exit(SLOW), 7);
    assert_eq!(recorded_runs(&file), ["a", "b"]);
}

#[test]
#[ignore = "needs redis"]
fn without_a_quorum_a_replica_waits_instead_of_skipping_the_job() {
    let (mut nodes, directory) = (Servers::start(3), TempDir::new());
    let file = directory.join("runs");
    nodes[0].kill();
    nodes[1].kill();
    let replica = start("no-quorum", "a", &nodes.urls(), &KEPT, &record_run(&file));
    stays_true("the replica waits for a quorum", TTL * 2, || replica.is_running() && recorded_runs(&file).is_empty());
    nodes[0].start_again(Data::Lost);
    wait_for_runs(&file, 1);
    replica.term();
    assert_eq!(replica.wait_exit(SLOW), 0);
}

#[test]
#[ignore = "needs redis"]
fn a_job_gives_up_on_nodes_that_stay_unavailable() {
    let mut nodes = Servers::start(1);
    nodes[0].kill();
    let options = ReplicaOptions::new("gone", "a", &nodes.urls()).args(["--ttl", "200ms", "--wait-at-most", "0s"]);
    let replica = options.child(["true"]).start();
    assert_eq!(replica.wait_exit(SLOW), 75);
    assert!(replica.logged("program not run: no quorum")[0].text("reason").starts_with("0 of 1 Redis nodes can vote"));
}

#[test]
#[ignore = "needs redis"]
fn a_job_does_not_mistake_its_own_old_lock_for_another_holder() {
    let nodes = Servers::start(1);
    let proxy = Proxy::start(&nodes[0].address());
    // The replica steps down long before its key expires.
    let flags = ["--ttl", "4s", "--renew-every", "400ms", "--node-timeout", "300ms", "--max-failed-extends", "2"];
    let options = ReplicaOptions::new("own", "a", &[proxy.url()]).args(flags).args(["--wait-at-most", "0s"]);
    let replica = options.child(["sleep", "600"]).start();
    replica.wait_for_message("program started", 1, SLOW);
    proxy.set(Mode::Blackhole);
    replica.wait_for_message("lock not released", 1, SLOW);
    proxy.set(Mode::Pass);
    replica.wait_for_message("program started", 2, SLOW);
}

#[test]
#[ignore = "needs redis"]
fn an_outage_does_not_count_as_waiting_for_another_holder() {
    let nodes = Servers::start(1);
    let proxy = Proxy::start(&nodes[0].address());
    let keeper = start("outage", "a", &nodes.urls(), &["--keep-for", "10m"], "true");
    keeper.wait_elected(1, SLOW);
    let flags = ["--ttl", "2s", "--node-timeout", "400ms", "--wait-at-most", "5s"];
    let replica = ReplicaOptions::new("outage", "b", &[proxy.url()]).args(flags).child(["true"]).start();
    wait_until("b sees a as the holder", SLOW, || replica.leader_json()["holder"] == "a");
    proxy.set(Mode::Refuse);
    let_time_pass("an outage as long as the job may wait", Duration::from_secs(5));
    let back = boot_ms();
    proxy.set(Mode::Pass);
    assert_eq!(replica.wait_exit(SLOW), 0);
    assert!(boot_ms() - back >= 5000, "the replica gave up early");
}

#[test]
#[ignore = "needs redis"]
fn a_job_that_runs_elsewhere_gives_cron_nothing_to_mail() {
    let nodes = Servers::start(3);
    let keeper = start("quiet", "a", &nodes.urls(), &["--keep-for", "10m"], "true");
    keeper.wait_elected(1, SLOW);
    let mut command = Command::new(binary());
    // Use the holder's identity, as the next run on the same host might.
    command.args(["run", "--lock", "quiet", "--identity", "a", "--listen", "off", "--ttl", "2s"]);
    command.args(["--node-timeout", "400ms", "--wait-at-most", "0s", "--", "echo", "ran"]);
    command.env("REDLEADER_REDIS", nodes.urls().join(","));
    let output = run("loser", command, SLOW);
    assert_eq!((output.code, output.stdout.as_str(), output.stderr.as_str()), (0, "", ""));
}
