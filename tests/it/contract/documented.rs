//! Runs the examples of the manual as written, with a job that fails at first. Also checks the documented behaviour on
//! shutdown and on lost keys.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::Signal;

use crate::wrapper::environments::{Job, Nodes, PASSWORD, SystemdHost, documented_container, documented_unit};
use test_support::witness::{Witness, exists};
use test_support::{
    LONG, Port, Process, ReplicaOptions, Servers, TempDir, binary, boot_micros, boot_ms, eventually, figure,
    let_time_pass, run, scale, setting, stays_true, wait_until,
};

/// Returns the heading, language and text of each code block on a page.
fn blocks(page: &str) -> Vec<(String, String, String)> {
    let mut blocks: Vec<(String, String, String)> = Vec::new();
    let (mut heading, mut is_open) = (String::new(), false);
    for line in std::fs::read_to_string(page).unwrap().lines() {
        if let Some(language) = line.trim_start().strip_prefix("```") {
            is_open = !is_open;
            if is_open {
                blocks.push((heading.clone(), language.to_owned(), String::new()));
            }
        } else if is_open {
            let (.., text) = blocks.last_mut().unwrap();
            text.push_str(line);
            text.push('\n');
        } else if line.starts_with('#') {
            heading = line.trim_start_matches('#').trim().to_owned();
        }
    }
    blocks
}

/// Returns the only code block under a heading of a page.
pub fn example(page: &str, heading: &str) -> String {
    let mut blocks = blocks(page).into_iter().filter(|(its, ..)| its == heading);
    let (Some((.., text)), None) = (blocks.next(), blocks.next()) else { panic!("one block under {heading}") };
    text
}

/// With its defaults, systemd gives up on a unit after fewer starts than this, even on two hosts.
const FAILURES: usize = 20;

/// With the defaults, systemd would give up after five starts within ten seconds. The job fails for longer.
#[test]
#[ignore = "needs root"]
fn the_documented_systemd_unit_outlasts_a_failing_job_as_root() {
    let (nodes, job) = (Nodes::start(Some(PASSWORD)), Job::failing(FAILURES));
    let unit = nodes.in_place(&documented_unit()).replace("rediss://", "redis://");
    let hosts = ["f1", "f2"].map(|name| SystemdHost::boot(name, &unit, &job));
    job.works(0);
    let restarts = hosts.each_ref().map(|host| host.property("NRestarts").parse::<usize>().unwrap());
    wait_until("the other one is a standby", LONG, || {
        hosts.iter().all(|host| host.property("ActiveState") == "active")
    });
    assert!(restarts.iter().all(|count| *count > 5), "the job failed on both, more often than the limit: {restarts:?}");
    figure("a failing job under systemd", &format!("works after {restarts:?} restarts"));
}

/// Returns a directory with the binary and the job, and a PATH that begins with it.
fn programs(job: &Job) -> (TempDir, String) {
    let (directory, path) = search_path();
    job.write(&directory.join("my-job"));
    (directory, path)
}

/// Returns a directory with the binary, and a PATH that begins with it.
pub fn search_path() -> (TempDir, String) {
    let directory = TempDir::new();
    symlink(binary(), directory.join("redleader")).unwrap();
    let path = format!("{}:{}", directory.path().display(), setting("PATH").expect("a search path"));
    (directory, path)
}

/// Returns true if the restart policy restarts a container that has exited with `code`.
fn is_restarted(policy: &str, code: i32) -> bool {
    match policy {
        "no" => false,
        "on-failure" => code != 0,
        "always" | "unless-stopped" => true,
        other => panic!("no policy of Compose: {other}"),
    }
}

/// The tests have no container engine, so supervisor threads run the image's command with the environment and restart
/// policy of the Compose file. They restart it after 100 ms and double the delay each time, unless the container has
/// run for ten seconds.
#[test]
#[ignore = "needs redis"]
fn the_documented_compose_file_outlasts_a_failing_job() {
    let (nodes, job) = (Nodes::start(None), Job::failing(scale().pick(FAILURES / 2, FAILURES)));
    let (_programs, path) = programs(&job);
    let file = nodes.in_place(&documented_container("yaml"));
    let of_service =
        |key: &str| file.lines().find_map(|line| line.strip_prefix("    ")?.strip_prefix(key)).map(str::trim);
    let policy = of_service("restart:").unwrap_or("no");
    assert!(!file.contains("restart_policy"), "it would override `restart`");
    let containers: usize =
        file.lines().find_map(|line| line.trim().strip_prefix("replicas: ")).unwrap().parse().unwrap();
    let environment = file.lines().filter_map(|line| line.trim().strip_prefix("REDLEADER_")?.split_once(": "));
    let environment: Vec<(String, &str)> =
        environment.map(|(name, value)| (format!("REDLEADER_{name}"), value)).collect();
    let image = documented_container("dockerfile");
    let entry = image.lines().find_map(|line| line.strip_prefix("ENTRYPOINT ")).unwrap();
    let entry: Vec<String> = serde_json::from_str(entry).unwrap();

    let is_over = AtomicBool::new(false);
    let supervise = || {
        // Each container would have its own network, and use the same port.
        let port = Port::claim();
        let mut pause = Duration::from_millis(100);
        while !is_over.load(Ordering::SeqCst) {
            let mut command = Command::new(&entry[0]);
            command.args(&entry[1..]).envs(environment.iter().map(|(name, value)| (name, value)));
            command.env("PATH", &path).env("REDLEADER_LISTEN", port.address());
            let (container, began) = (Process::start("container", command), boot_ms());
            let ended = eventually("it ends", LONG * 2, || {
                container.ended().map(Some).or_else(|| is_over.load(Ordering::SeqCst).then_some(None))
            });
            if ended.is_none_or(|_| !is_restarted(policy, container.wait_exit(LONG))) {
                return;
            }
            pause = if boot_ms() - began > 10_000 { Duration::from_millis(100) } else { pause };
            let_time_pass("the pause of the policy", pause);
            pause *= 2;
        }
    };
    std::thread::scope(|scope| {
        let supervisors: Vec<_> = (0..containers).map(|_| scope.spawn(supervise)).collect();
        let _end = End(&is_over);
        job.works(0);
        assert!(supervisors.iter().all(|supervisor| !supervisor.is_finished()), "all containers are running");
    });
}

/// Stops the supervisors, even if the test fails.
struct End<'a>(&'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

#[test]
#[ignore = "needs redis"]
fn the_command_for_several_hosts_outlasts_a_failing_job() {
    // Only the wrapper restarts the job: on each host after 1 s, then after 2 s.
    let (nodes, job) = (Nodes::start(None), Job::failing(4));
    let (_programs, path) = programs(&job);
    let console = example("docs/getting-started/local.md", "Run on several hosts");
    let (typed, printed) = console.trim_start_matches("$ ").split_once('\n').unwrap();
    let script = nodes.in_place(typed);
    let hosts: Vec<(Port, Process)> = (0..2)
        .map(|number| {
            let port = Port::claim();
            let mut command = Command::new("sh");
            command.args(["-c", &format!("exec {script}")]);
            // Use the log format of a terminal.
            command.env("PATH", &path).env("REDLEADER_LISTEN", port.address()).env("REDLEADER_LOG_FORMAT", "text");
            (port, Process::start(&format!("host {number}"), command))
        })
        .collect();
    job.works(0);
    assert!(hosts.iter().all(|(_, host)| host.ended().is_none()), "both are running");
    let log: Vec<_> = hosts.iter().flat_map(|(_, host)| host.stderr()).collect();
    for shown in printed.lines() {
        assert!(log.iter().any(|line| shown.split('…').all(|part| line.text.contains(part))), "{shown}");
    }
}

#[test]
#[ignore = "needs root"]
fn the_election_unit_stops_its_service_even_if_redleader_is_killed_as_root() {
    const PAGE: &str = "docs/guides/systemd-and-cron.md";
    let nodes = Nodes::start(None);
    let job = Job::new();
    // The service ignores SIGTERM, so only the documented timeout stops it in time.
    let host = SystemdHost::boot("e1", "[Service]\nExecStart=env --ignore-signal=TERM my-job\n", &job);
    wait_until("the host has started the service", LONG, || job.count() > 0);
    let shell = |script: &str| {
        let mut command = host.command("sh");
        command.args(["-ec", script]);
        let output = run("sh", command, LONG);
        assert_eq!(output.code, 0, "{script}: {output:?}");
    };
    let is_running = || host.property("MainPID") != "0";

    // Without a restart, no later hook can stop the service.
    let unit = nodes.in_place(&example(PAGE, "Starting another unit with hooks")) + "[Service]\nRestart=no\n";
    shell(&format!("cat >/etc/systemd/system/my-job-election.service <<'END'\n{unit}END"));
    shell(&example(PAGE, "Enabling the election unit"));
    wait_until("the hook starts the service", LONG, is_running);

    shell("/usr/local/bin/redleader resign --listen 127.0.0.1:9797 --for 1h");
    assert!(!is_running(), "the service has outlasted the leadership");
    host.systemctl(&["restart", "my-job-election"]);
    wait_until("the hook starts the service again", LONG, is_running);

    let first_expiry = nodes.first_expiry("my-job");
    host.systemctl(&["kill", "--signal=KILL", "my-job-election"]);
    wait_until("systemd stops the service", LONG, || !is_running());
    assert!(boot_micros() < first_expiry, "the service has outlasted the lock");
}

#[test]
#[ignore = "needs redis"]
fn shutdown_works_as_documented() {
    let nodes = Servers::start(1);
    let options = ReplicaOptions::new("stops", "a", &nodes.urls()).args(["--ttl", "1s", "--stop-timeout", "2s"]);
    let stubborn = "trap 'echo asked' TERM; echo ready; while :; do sleep 0.05; done";
    let replica = options.clone().child(["sh", "-c", stubborn]).start();
    let said = |word: &str| replica.process().stdout().iter().filter(|line| line.text == word).count();
    wait_until("the program runs", LONG, || said("ready") == 1);

    replica.term();
    let asked = boot_ms();
    wait_until("the program is asked to stop", LONG, || said("asked") == 1);
    replica.term();
    replica.process().signal(Signal::INT);
    assert_eq!(replica.wait_exit(LONG), 0);
    assert!(boot_ms() - asked >= 2000 && said("asked") == 1, "it had the full time, and got one signal");

    let replica =
        options.clone().child(["sh", "-c", "trap 'exit 3' TERM; echo ready; while :; do sleep 0.05; done"]).start();
    wait_until("the program runs", LONG, || !replica.process().stdout().is_empty());
    replica.term();
    assert_eq!(replica.wait_exit(LONG), 0);
    assert_eq!(replica.logged("program ended")[0].number("code"), Some(3));

    let witness = Witness::new();
    let words = witness.words();
    let replica = options.child(words.iter().map(String::as_str)).start();
    let pid = witness.wait_written(0, LONG).pid;
    replica.term();
    replica.kill9();
    wait_until("the program is dead", LONG, || !exists(pid));
}

#[test]
#[ignore = "needs redis"]
fn an_options_request_is_answered_as_documented() {
    let nodes = Servers::start(1);
    let replica = ReplicaOptions::new("asked", "a", &nodes.urls()).args(["--ttl", "1s"]).start();
    replica.wait_elected(1, LONG);
    let status = |method| replica.connect().unwrap().request(method, "/readyz", "").unwrap().status;
    assert_eq!([status("OPTIONS"), status("GET"), status("HEAD")], [405, 200, 200]);
}

/// Checks the rows about lost keys in the table of failure modes. A deleted key has no effect. A flush of all nodes
/// costs a quarantine, because it is indistinguishable from a restart.
#[test]
#[ignore = "needs redis"]
fn lost_keys_have_the_documented_effect() {
    let nodes = Servers::start(3);
    let settings = ["--ttl", "1s", "--node-timeout", "200ms"];
    let replica = ReplicaOptions::new("lost-keys", "a", &nodes.urls()).args(settings).start();
    replica.wait_elected(1, LONG);
    // A node whose quarantine ends after the election gets the key with a later extend.
    wait_until("every node has the key", LONG, || nodes.values("lost-keys").iter().all(Option::is_some));
    nodes.iter().for_each(|node| drop(node.cli(&["DEL", "lost-keys"])));
    replica.wait_for_message("refilled on a node", 3, LONG);
    stays_true("it leads for another ttl", Duration::from_secs(1), || replica.leads());
    assert!(replica.logged("stepped down").is_empty());

    nodes.iter().for_each(|node| drop(node.cli(&["FLUSHALL"])));
    let down = replica.wait_for_message("stepped down", 1, LONG).number("boot_ms").unwrap();
    let gap = replica.wait_elected(2, LONG).number("boot_ms").unwrap() - down;
    figure("a flush of all nodes, ttl 1 s", &format!("{gap} ms without a leader"));
    // The bound is the quarantine, one renew interval and the longest possible round.
    assert!(gap <= 1100 + 250 + 2 * 200, "{gap} ms");
}
