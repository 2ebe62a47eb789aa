//! The apps that import the clients for Java and Node.js, as scripts/setup has built them, and checks of their work.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::executions::Execution;
use crate::{assert_safe, cache};

/// The duration of the recipes' job `report`, and the period of their tick `clean-up`.
pub const JOB_DURATION: Duration = Duration::from_secs(20);
pub const TICK_PERIOD: Duration = Duration::from_secs(2);

/// The flags of a JVM that starts quickly, and leaves no file behind if it is killed.
pub const JVM_FLAGS: [&str; 3] = ["-XX:-UsePerfData", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// Returns the jar of the Java client.
pub fn jar() -> PathBuf {
    cache().join("java-client/client.jar")
}

pub fn java() -> Command {
    let mut command = Command::new("java");
    command.args(JVM_FLAGS);
    command
}

/// Returns the app in tests/programs/java-client with these arguments, which its App.java lists.
pub fn java_app(arguments: &str) -> Command {
    let classes = std::env::join_paths([jar(), cache().join("java-client/classes")]).unwrap();
    let mut command = java();
    command.args(["-Xmx32m", "-cp"]).arg(classes).arg("example.App").args(arguments.split_whitespace());
    // The JVM would otherwise use SIGUSR2 for itself.
    command.env("_JAVA_SR_SIGNUM", "40");
    command
}

/// Returns the service in tests/programs/java-spring in a mode of its App.java. It listens on any free port.
pub fn spring_app(mode: &str) -> Command {
    let mut command = java();
    command.arg("-jar").arg(cache().join("java-spring/app/app.jar"));
    command.args([mode, "--server.address=127.0.0.1", "--server.port=0"]);
    command
}

/// Returns the app in tests/programs/node-client with these arguments, which its app.ts lists.
pub fn node_app(arguments: &str) -> Command {
    let mut command = Command::new("node");
    command.arg(cache().join("node-client/dist/app.js")).args(arguments.split_whitespace());
    command
}

/// Returns a program of tests/programs/node-frameworks. A server listens on any free port.
pub fn node_recipe(name: &str) -> Command {
    let mut command = Command::new("node");
    command.arg(cache().join(format!("node-frameworks/dist/{name}.js"))).env("HOST", "127.0.0.1").env("PORT", "0");
    command
}

/// Returns the executions of the work with this name, in the order of their starts.
pub fn named(executions: &[Execution], name: &str) -> Vec<Execution> {
    let has_name = |execution: &&Execution| execution.id.split_once(':').is_some_and(|(first, _)| first == name);
    let mut found = Vec::from_iter(executions.iter().filter(has_name).cloned());
    found.sort_by_key(|execution| execution.start);
    found
}

/// Returns the process that has logged an execution, whose ID ends in `:PID-START`.
pub fn process_of(execution: &Execution) -> (&str, &str) {
    let (_, last) = execution.id.rsplit_once(':').unwrap();
    (&execution.pod, last.split_once('-').unwrap().0)
}

/// Asserts that no two processes have run the tick of one period. A busy host can delay a process's own tick into its
/// next period.
#[track_caller]
pub fn assert_each_tick_once(ticks: &[Execution]) {
    assert!(!ticks.is_empty(), "no tick has run");

    let mut by_period = BTreeMap::new();
    for tick in ticks {
        let first = *by_period.entry(u128::from(tick.start) / TICK_PERIOD.as_micros()).or_insert(tick);
        assert_safe!(process_of(first) == process_of(tick), "two processes have run one tick: {first:?}, {tick:?}");
    }
}

/// Asserts that a job has finished, and that its pod has begun the short work with each of these names at least three
/// times between `since` and the job's end. Returns those numbers.
#[track_caller]
pub fn assert_finished_alongside(job: &Execution, since: u64, all: &[Execution], short: &[&str]) -> Vec<usize> {
    // The app's clock has only milliseconds.
    let duration = Duration::from_micros(job.end - job.start) + Duration::from_millis(1);
    assert!(duration >= JOB_DURATION, "the job was cut after {duration:?}: {job:?}");

    let count = |name: &&str| {
        let is_during = |work: &&Execution| work.pod == job.pod && (since..job.end).contains(&work.start);
        let count = named(all, name).iter().filter(is_during).count();
        assert!(
            count >= 3,
            "{name} has begun {count} times in the {} ms before {job:?} ended",
            (job.end - since) / 1000
        );
        count
    };
    short.iter().map(count).collect()
}
