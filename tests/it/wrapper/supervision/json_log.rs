//! The processes between the wrapper and its child write no plain text into a JSON log.

use super::{SOON, options};
use test_support::{Replica, Servers, TempDir};

#[track_caller]
fn assert_only_json(replica: &Replica) {
    let plain: Vec<_> = replica.log().into_iter().filter(|line| !line.json.is_object()).collect();
    assert!(plain.is_empty(), "{plain:?}");
}

#[test]
#[ignore = "needs redis"]
fn a_late_watchdog_logs_only_json() {
    let nodes = Servers::start(1);
    let replica = options("late", "a", &nodes.urls()).args(["--on-elected", "true", "--hook-timeout", "1ms"]).start();
    replica.wait_for_message("cannot start program", 1, SOON);
    replica.wait_elected(2, SOON);
    assert_only_json(&replica);
}

#[test]
#[ignore = "needs redis"]
fn a_deleted_command_is_logged_as_json() {
    let (nodes, directory) = (Servers::start(1), TempDir::new());
    let link = directory.join("job");
    std::os::unix::fs::symlink("/bin/sh", &link).unwrap();
    let remove = format!("rm {}", link.display());
    let options = options("deleted", "a", &nodes.urls()).args(["--on-elected", &remove, "--hook-timeout", "10s"]);
    let replica = options.child([link.to_str().unwrap()]).start();
    assert_eq!(replica.wait_exit(SOON), 127);
    replica.wait_for_message("work stopped", 1, SOON);
    assert_only_json(&replica);
    assert!(replica.logged("cannot start or supervise the child")[0].text("reason").contains("No such file"));
}

#[test]
#[ignore = "needs redis"]
fn the_reaper_repeats_no_configuration_warning_as_plain_text() {
    let nodes = Servers::start(1);
    let replica = options("job-$NAME", "a", &nodes.urls()).env("REDLEDER_TTL", "1s").child(["sleep", "600"]).start();
    replica.wait_for_message("program started", 1, SOON);
    replica.kill9();
    replica.wait_for_message("lock of a dead process", 1, SOON);
    assert_only_json(&replica);
}
