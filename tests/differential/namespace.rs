//! Runs a test in a network namespace of its own, where it may change the TCP settings. Needs root.

use std::process::Command;
use std::time::Duration;

use test_support::{SOON, run, setting};

/// An address of the namespace that is not a loopback address, like that of a pod. Its range is reserved for network
/// benchmarks.
pub const POD_IP: &str = "198.18.0.1";
/// The environment variable that tells the test that it runs in the namespace.
const INSIDE: &str = "IN_TEST_NAMESPACE";
/// The tests' own settings that the harness hides from other child processes.
const SETTINGS: [&str; 4] = ["REDLEADER_BIN", "REDLEADER_CACHE", "REDLEADER_FIGURES", "REDLEADER_VIOLATIONS"];
const TIMEOUT: Duration = Duration::from_mins(20);

/// Starts the current test again in a new namespace, and calls `test` there.
pub fn in_namespace(test: impl FnOnce()) {
    if setting(INSIDE).is_some() {
        ip(&["link", "set", "lo", "up"]);
        ip(&["address", "add", POD_IP, "dev", "lo"]);
        return test();
    }
    // The test harness names each thread after its test.
    let name = std::thread::current().name().unwrap().to_owned();
    let mut command = Command::new("unshare");
    command.arg("--net").arg(std::env::current_exe().unwrap());
    command.args(["--exact", &name, "--include-ignored", "--nocapture"]).env(INSIDE, "1");
    command.envs(SETTINGS.into_iter().filter_map(|name| Some((name, setting(name)?))));
    let output = run("the test in its namespace", command, TIMEOUT);
    println!("{}", output.stdout);
    assert!(output.code == 0 && output.stdout.contains("ok. 1 passed"), "{}", output.stderr);
}

/// Changes a setting below `net.ipv4`.
pub fn set_sysctl(name: &str, value: &str) {
    assert!(setting(INSIDE).is_some(), "this would change the host's setting");
    std::fs::write(format!("/proc/sys/net/ipv4/{name}"), value).unwrap();
}

fn ip(args: &[&str]) {
    let mut command = Command::new("ip");
    command.args(args);
    let output = run("ip", command, SOON);
    assert_eq!(output.code, 0, "ip {args:?}: {}", output.stderr);
}
