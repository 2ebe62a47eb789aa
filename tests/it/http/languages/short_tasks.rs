//! The samples with tasks that return or throw while their replica still leads.

use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;

use super::long_tasks::{Pod, TTL, lock};
use super::{Project, TIMEOUT, Units};
use test_support::{ReplicaOptions, Servers, assert_safe, boot_ms, figure, let_time_pass, wait_until};

/// Makes a sample run its task from the directory `short_tasks`, whose behaviour `TASK` selects.
pub fn insert(file: &str, sample: &str) -> String {
    let task = Path::new("tests/it/http/languages/short_tasks").join(format!("{file}.in"));
    let task = std::fs::read_to_string(task).unwrap();

    let is_entry_point = |line: &&str| line.contains(" main(") || line.contains(".argv[");
    let entry_point = sample.lines().find(is_entry_point).expect("an entry point");
    sample
        .replace("longTask)", "shortTask)")
        .replace(", long_task,", ", short_task,")
        .replace(entry_point, &format!("{task}\n{entry_point}"))
}

pub fn may_return_at_once(sample: fn(Units) -> Project) {
    let project = sample(Units::ShortTask("returns"));
    let nodes = Servers::start(3);

    let pod = start_and_check_rate(&project, &nodes);
    assert_eq!(count_logged(&pod, "the task has failed"), 0);

    pod.app.process.signal(Signal::TERM);
    assert!([0, 143].contains(&pod.app.process.wait_exit(TTL)), "{:?}", pod.app.process.stderr());
}

pub fn may_return_while_a_timer_runs(sample: fn(Units) -> Project) {
    let project = sample(Units::ShortTask("leaves-a-timer"));
    let nodes = Servers::start(3);
    let leader = Pod::start(&project, &nodes, "a", &[]);
    wait_for_calls(&leader, 2);
    wait_until_first_timer_stops(&leader);

    let standby = Pod::start(&project, &nodes, "b", &[]);
    standby.sidecar.wait_for_holder(&leader.sidecar, TIMEOUT);
    assert_eq!(leader.sidecar.command(&["resign", "--for", "1h"]).code, 0);
    wait_for_calls(&standby, 2);

    let next = standby.spans()[0];
    for timer in leader.spans() {
        assert_safe!(timer.ended.is_some_and(|ended| ended <= next.began), "{next:?} began during {timer:?}");
    }
}

pub fn may_throw_once(sample: fn(Units) -> Project) {
    let project = sample(Units::ShortTask("throws-once"));
    let nodes = Servers::start(3);
    let pod = Pod::start(&project, &nodes, "a", &[]);

    wait_for_calls(&pod, 2);
    wait_until_first_timer_stops(&pod);
    wait_for_logged_errors(&pod, 1);

    // The cancellation of the first call must not reach the second.
    pod.wait_for_young_task();

    // A cancellation is no failure.
    pod.app.process.signal(Signal::TERM);
    pod.app.process.wait_exit(TTL);
    assert_eq!(count_logged(&pod, "the task has failed"), 1);
}

pub fn may_always_throw(sample: fn(Units) -> Project) {
    let project = sample(Units::ShortTask("throws"));
    let nodes = Servers::start(3);

    let pod = start_and_check_rate(&project, &nodes);
    wait_for_logged_errors(&pod, pod.spans().len());
}

/// Starts a leader, and asserts that it keeps calling its task, at most once a second.
fn start_and_check_rate(project: &Project, nodes: &Servers) -> Pod {
    let sidecar = ReplicaOptions::new(&lock(nodes), "a", &nodes.urls()).start();
    sidecar.wait_elected(1, TIMEOUT);

    // The time counts from before the app's start, so that a late arrival at the store cannot break the bound.
    let started = boot_ms();
    let pod = Pod { app: project.start(&sidecar.address()), sidecar };
    wait_for_calls(&pod, 1);
    let_time_pass("the calls are counted", Duration::from_secs(3));
    wait_for_calls(&pod, 4);

    let calls = u64::try_from(pod.spans().len()).unwrap();
    let elapsed = Duration::from_millis(boot_ms() - started);
    assert!(calls <= 1 + elapsed.as_secs(), "{calls} calls in {elapsed:?}");
    figure(&format!("calls of a task that ends at once, {}", project.program), &format!("{calls} in {elapsed:.1?}"));
    pod
}

#[track_caller]
fn wait_for_calls(pod: &Pod, count: usize) {
    pod.app.wait(&format!("the task is called {count} times"), || (pod.spans().len() >= count).then_some(()));
}

#[track_caller]
fn wait_until_first_timer_stops(pod: &Pod) {
    wait_until("the first call's timer stops", TTL, || pod.spans()[0].ended.is_some());
}

#[track_caller]
fn wait_for_logged_errors(pod: &Pod, count: usize) {
    pod.app.wait("each error is logged", || (count_logged(pod, ": deliberate failure") >= count).then_some(()));
}

fn count_logged(pod: &Pod, text: &str) -> usize {
    pod.app.process.stderr().iter().filter(|line| line.text.contains(text)).count()
}
