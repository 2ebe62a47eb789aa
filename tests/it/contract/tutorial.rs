//! Pastes the commands of docs/getting-started/local.md into one shell, and compares the output with the page.

use std::process::Command;
use std::time::Duration;

use test_support::tutorial::Step;
use test_support::{Port, TempDir, binary, run};

const PAGE: &str = include_str!("../../../docs/getting-started/local.md");

/// The ports on the page: three Redis nodes, then two replicas.
const PORTS: [&str; 5] = ["7001", "7002", "7003", "7004", "7005"];

/// The line that separates the output of two steps.
const END_OF_STEP: &str = "END-OF-STEP";

/// The servers that a failed script left running.
struct Leftovers(Vec<u16>);

impl Drop for Leftovers {
    fn drop(&mut self) {
        for port in &self.0 {
            let mut command = Command::new("redis-cli");
            command.args(["-p", &port.to_string(), "shutdown", "nosave"]);
            let _ = run("redis-cli", command, Duration::from_secs(10));
        }
    }
}

/// Returns the page with free ports. It takes two passes, because a free port such as 27002 contains a documented one.
fn with_ports(claims: &[Port]) -> String {
    let mut page = PAGE.to_owned();
    for (index, written) in PORTS.into_iter().enumerate() {
        assert!(page.contains(written), "the page has other ports");
        page = page.replace(written, &format!("<port {index}>"));
    }
    for (index, free) in claims.iter().enumerate() {
        page = page.replace(&format!("<port {index}>"), &free.number().to_string());
    }
    page
}

#[test]
#[ignore = "needs curl"]
fn the_local_tutorial_works_when_pasted() {
    let claims = PORTS.map(|_| Port::claim());
    let steps = Step::all(&with_ports(&claims));
    let commands: Vec<&str> = steps.iter().map(|step| step.commands.as_str()).collect();
    let script = commands.join(format!("echo {END_OF_STEP}\n").as_str());
    let _servers = Leftovers(claims[..3].iter().map(Port::number).collect());
    let directory = TempDir::new();
    std::os::unix::fs::symlink(binary(), directory.join("redleader")).unwrap();

    // Like a terminal, the shell has job control and shows both output streams. Unlike one, it stops at a failure.
    let shell = "exec 2>&1; set -em; trap 'kill $(jobs -p) 2>/dev/null || true' EXIT";
    let mut command = Command::new("bash");
    command.args(["-c", &format!("PATH={}:$PATH; {shell}\n{script}", directory.path().display())]);
    command.env("TMPDIR", directory.path());
    // A user's proxy cannot reach the replicas, and nothing listens at this one.
    command.env("http_proxy", "http://127.0.0.1:1").env_remove("no_proxy").env_remove("NO_PROXY");
    let output = run("the tutorial", command, Duration::from_secs(120));
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);

    let outputs: Vec<&str> = output.stdout.split(END_OF_STEP).collect();
    assert_eq!(outputs.len(), steps.len(), "{}", output.stdout);
    for (step, printed) in steps.iter().zip(outputs) {
        assert_eq!(step.missing_line(printed), None, "{}{printed}", step.commands);
    }
    let jobs = output.stdout.lines().filter_map(|line| line.split_once(" works, token "));
    let workers: Vec<&str> = jobs.map(|(identity, _)| identity).collect();
    assert_eq!(workers, ["c", "d"], "one handover: {}", output.stdout);
}
