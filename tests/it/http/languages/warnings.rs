//! A sample that cannot work says why, and does not repeat that at every check.

use std::time::Duration;

use super::long_tasks::lock;
use super::{App, Project, TIMEOUT};
use test_support::{Port, ReplicaOptions, Servers, TempDir, stays_true};

/// Checks the warnings of these programs about a missing sidecar, and about a TTL that is too short.
pub fn warn_once(projects: &[Project]) {
    let nodes = Servers::start(1);
    let directory = TempDir::new();
    let file = directory.join("leadership").display().to_string();
    let flags = ["--ttl", "2s", "--node-timeout", "400ms", "--leadership-file", &file];
    let short_ttl = ReplicaOptions::new(&lock(&nodes), "a", &nodes.urls()).args(flags).start();
    short_ttl.wait_elected(1, TIMEOUT);
    let closed = Port::claim();

    for project in projects {
        let start = |address: &str, file: &str| {
            if project.reads_file { project.start_with("LEADERSHIP_FILE", file) } else { project.start(address) }
        };
        assert_warns_once(&start(&closed.address(), &format!("{file}.missing")), "no redleader sidecar");
        assert_warns_once(&start(&short_ttl.address(), &file), "raise the sidecar's ttl to at least");
    }
}

#[track_caller]
fn assert_warns_once(app: &App, text: &str) {
    let count = || app.process.stderr().iter().filter(|line| line.text.to_lowercase().contains(text)).count();
    app.wait(&format!("the app logs {text:?}"), || (count() > 0).then_some(()));

    stays_true("further checks log nothing", Duration::from_secs(1), || count() == 1);
    assert!(app.store.connections().is_empty(), "the app has worked");
}
