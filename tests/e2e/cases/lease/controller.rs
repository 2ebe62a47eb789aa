//! The controller in `examples/controller`, built as a user would build it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::laptop::Laptop;
use crate::api_proxy::API_PORT;
use crate::cluster::{Cluster, HOST, enter, must_succeed, package, seconds_since};
use crate::lease_fixture::{LeaseFixture, Side};
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass};
use test_support::{Account, Process, assert_safe};

const TTL: Duration = Duration::from_secs(15);
/// A time in which either side would take a Lease whose renewals it did not notice.
const EXCLUSION: Duration = Duration::from_secs(25);

pub fn hands_over(cluster: &Cluster) {
    let program = std::thread::scope(|scope| scope.spawn(|| build(cluster)).join()).expect("the example builds");
    std::thread::scope(|scope| {
        scope.spawn(|| alongside_client_go(cluster, &program));
        scope.spawn(|| with_blocking_step(cluster, &program));
    });
}

/// Checks that a blocking step ends before the successor leads. One controller runs in a pod of another namespace, and
/// both have the same kubeconfig.
fn with_blocking_step(cluster: &Cluster, program: &Path) {
    let fixture = LeaseFixture::new(cluster, "lease-controller-blocking");
    fixture.create_released();
    fixture.allow_configmaps("get,list,watch,patch");
    let laptop = Laptop::new(&fixture);
    let pod = Account::new(cluster.root(), "lease-controller-pod");
    let launcher = pod.launcher(program);
    let start = |identity: &str, program: &Path, user: &Value| {
        let mut command = laptop.command(program);
        command.args([Account::LEASE, identity]).env("KUBECONFIG", laptop.write(identity, &laptop.kubeconfig(user)));
        command.envs(Account::variables(HOST, API_PORT).into_iter().filter(|_| program == launcher));
        Process::start(identity, command)
    };
    let user = json!({"tokenFile": "token"});
    let mut leader = start("in-pod", &launcher, &user);
    wait_leading(&leader);
    let slow = json!({"labels": {"example.com/managed": ""}, "annotations": {"example.com/work-seconds": "3"}});
    for (name, signal) in [("resign", Signal::USR1), ("sigterm", Signal::TERM)] {
        let standby = start(&format!("after-{name}"), program, &user);
        let_time_pass("the standby has seen the holder", TTL / 10);
        let mut metadata = slow.clone();
        metadata["name"] = json!(name);
        fixture.create(&fixture.configmaps(), &json!({"metadata": metadata}));
        printed_at(&leader, &format!("working on {name}"));
        leader.signal(signal);
        let finished = printed_at(&leader, &format!("finished {name}"));
        let elected = printed_at(&standby, "leading");
        // The lines of two processes are read by two threads, so a stalled host can swap those that are close together.
        assert_safe!(
            elected + 1000 > finished,
            "the old leader worked {} ms after the new one began",
            finished - elected
        );
        let gap = elected.cast_signed() - finished.cast_signed();
        figure(
            &format!("the example controller, {name} in a step of 3 s"),
            &format!("a new leader {gap} ms after its end"),
        );
        // A former leader is a standby again after a resignation.
        if signal == Signal::USR1 {
            leader.signal(Signal::TERM);
        }
        assert_eq!(leader.wait_exit(LONG), 0);
        leader = standby;
    }

    let starting = start("starting", program, &laptop.plugin("hanging", "echo $$ >pid; exec sleep 60"));
    let plugin =
        eventually("the plugin hangs", LONG, || std::fs::read_to_string(laptop.path("pid")).ok()?.trim().parse().ok());
    let signalled = stop(&starting);
    assert!(seconds_since(signalled) < 30.0, "the controller has waited for its plugin");
    kill_process(Pid::from_raw(plugin).expect("a PID"), Signal::KILL).expect("the plugin still runs");
}

/// Waits for a line with this start, and returns its time.
#[track_caller]
fn printed_at(controller: &Process, start: &str) -> u64 {
    eventually(start, LONG, || {
        controller.stdout().iter().find(|line| line.text.starts_with(start)).map(|line| line.boot_ms)
    })
}

fn alongside_client_go(cluster: &Cluster, program: &Path) {
    let mut fixture = LeaseFixture::new(cluster, "lease-controller");
    fixture.ttl = TTL;
    fixture.create_released();
    fixture.allow_configmaps("get,list,watch,patch");
    let launcher = fixture.account.launcher(program);
    let start = |identity: &str| {
        let mut command = Command::new(&launcher);
        command.args([Account::LEASE, identity]).envs(Account::variables(HOST, API_PORT));
        Process::start(identity, command)
    };
    let a = start("controller-a");
    let first = wait_leading(&a);
    let b = start("controller-b");
    let_time_pass("the standby has seen the holder", TTL / 5);
    assert_eq!(reconciled(&fixture, "one"), first);
    assert!(b.stdout().is_empty(), "the standby works");

    let stopped = stop(&a);
    let second = wait_leading(&b);
    let took = seconds_since(stopped);
    figure("the example controller", &format!("a handover in {took:.2} s"));
    assert!(took < TTL.as_secs_f64() / 2.0, "the Lease had to expire");
    assert_safe!(second > first, "the token did not increase: {first}, {second}");

    let client_go = fixture.join(Side::ClientGo, "client-go", &["--release"]);
    let_time_pass("client-go contends", EXCLUSION);
    let has_worked = !fixture.work.lines().is_empty();
    assert_eq!(reconciled(&fixture, "two"), second);
    assert_safe!(!has_worked, "the controller reconciled after client-go had begun to work");

    stop(&b);
    fixture.working();
    let c = start("controller-c");
    create(&fixture, "three");
    let_time_pass("the controller contends", EXCLUSION);
    let has_led = !c.stdout().is_empty();
    fixture.working();
    assert_safe!(!has_led, "client-go worked after the controller had begun to lead");
    assert_eq!(token_of(&fixture, "three"), None, "a standby has reconciled");

    client_go.replica.term();
    let third = wait_leading(&c);
    assert_safe!(third > second, "the token did not increase: {second}, {third}");
    eventually("the new leader catches up", LONG, || token_of(&fixture, "three").filter(|token| *token == third));
}

/// Builds a copy of the example outside the checkout, with a git dependency on a commit of the working tree. It shares
/// this build's target directory, profile and locked versions, so Cargo reuses each dependency with equal features.
fn build(cluster: &Cluster) -> PathBuf {
    let (began, [repository, copy]) =
        (boot_ms(), ["redleader.git", "controller"].map(|name| cluster.root().join(name)));
    let sources = ["Cargo.toml", "README.md", "src", "crates", "benches", "examples", "tests", "sql", "docs"];
    let add: Vec<_> =
        ["add"].into_iter().chain(sources.into_iter().filter(|path| package().join(path).exists())).collect();
    for words in [&["init"][..], &add, &["commit", "--no-gpg-sign", "--no-verify", "--message=Snapshot"]] {
        let mut git = Command::new("git");
        git.current_dir(package()).env("GIT_DIR", &repository).env("GIT_WORK_TREE", package());
        // The same files give the same commit, which Cargo does not compile again.
        git.envs(["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"].map(|name| (name, "2026-01-01T00:00:00Z")));
        git.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]).args(words);
        must_succeed("git", git.output().expect("git is installed"));
    }
    let example = package().join("examples/controller");
    let manifest = std::fs::read_to_string(example.join("Cargo.toml")).expect("the example's manifest");
    let from_git = manifest.replace(r#"path = "../..""#, &format!(r#"git = "file://{}""#, repository.display()));
    assert_ne!(from_git, manifest);
    std::fs::create_dir_all(copy.join("src")).expect("the directory is writable");
    std::fs::write(copy.join("Cargo.toml"), from_git).expect("the directory is writable");
    std::fs::copy(example.join("src/main.rs"), copy.join("src/main.rs")).expect("the example's source");
    std::fs::copy(package().join("Cargo.lock"), copy.join("Cargo.lock")).expect("the lock file");
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("the target directory");
    let compiled = cargo_build(&copy, target, &[r#"--config=profile.dev.debug="line-tables-only""#]);
    figure("the example controller", &format!("{compiled} crates compiled in {:.0} s", seconds_since(began)));
    target.join("debug/leader-controller")
}

/// Builds a package, and returns the number of compiled crates. It moves the calling thread out of the cluster's
/// network, which has no route to a registry.
fn cargo_build(directory: &Path, target: &Path, options: &[&str]) -> usize {
    let parent = std::os::unix::process::parent_id();
    enter(Path::new(&format!("/proc/{parent}/ns/net"))).expect("the network in which the tests were started");
    let mut cargo = Command::new("nice");
    let plain = test_support::cargo();
    cargo.arg(plain.get_program()).args(plain.get_args());
    cargo.arg("build").args(options).arg("--target-dir").arg(target);
    cargo.arg("--config").arg(package().join(".cargo/config.toml"));
    let output = cargo.current_dir(directory).output().expect("cargo is installed");
    let compiled = String::from_utf8_lossy(&output.stderr).matches("Compiling").count();
    must_succeed("cargo build", output);
    compiled
}

/// Waits until the controller leads, and returns its token.
#[track_caller]
fn wait_leading(controller: &Process) -> u64 {
    let token = || controller.stdout().first()?.text.strip_prefix("leading with token ")?.parse().ok();
    eventually("the controller leads", LONG, token)
}

/// Stops the controller, and returns the time of the signal.
fn stop(controller: &Process) -> u64 {
    let signalled = boot_ms();
    controller.signal(Signal::TERM);
    assert_eq!(controller.wait_exit(LONG), 0);
    signalled
}

fn create(fixture: &LeaseFixture<'_>, name: &str) {
    fixture.create(&fixture.configmaps(), &json!({"metadata": {"name": name, "labels": {"example.com/managed": ""}}}));
}

/// Creates a ConfigMap, and returns the token of the leader that reconciles it.
fn reconciled(fixture: &LeaseFixture<'_>, name: &str) -> u64 {
    create(fixture, name);
    eventually("the ConfigMap is reconciled", LONG, || token_of(fixture, name))
}

fn token_of(fixture: &LeaseFixture<'_>, name: &str) -> Option<u64> {
    let object = fixture.cluster.get(&format!("{}/{name}", fixture.configmaps()))?;
    object["metadata"]["annotations"]["example.com/fencing-token"].as_str()?.parse().ok()
}
