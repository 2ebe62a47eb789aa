//! `redleader demo`: what it shows, what it leaves behind, and how it fails.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use test_support::{
    DemoPorts, Process, SOON, Servers, TempDir, assert_safe, binary, eventually, figure, run, wait_until,
};

const LIMIT: Duration = Duration::from_secs(120);

#[test]
#[ignore = "needs redis"]
fn the_demo_shows_an_election_and_leaves_nothing_behind() {
    let _ports = DemoPorts::claim();
    let output = run("demo", demo(&[]), LIMIT);
    let text = words(&output.stdout);
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    assert!(output.took < Duration::from_secs(60), "{} s", output.took.as_secs());
    assert!(output.stdout.is_ascii() && !output.stdout.contains('\x1b'), "expected plain ASCII output");
    assert_eq!(output.stderr, "");

    // The quarantine of a new lock, with its reason and a countdown.
    assert!(text.contains("may have forgotten a grant"), "{text}");
    let left = numbers_after(&text, "quarantine: ");
    assert!(
        left.len() >= 4 && left.windows(2).filter(|pair| pair[0] > pair[1]).count() >= 2,
        "expected two quarantine countdowns: {left:?}"
    );

    // An election, a handover and a crash, each with a new leader.
    let leaders = leaders(&text);
    assert_eq!(leaders.len(), 3, "{text}");
    assert!(leaders.windows(2).all(|pair| pair[0] != pair[1]), "{leaders:?}");
    let handover = number_before(&text, " ms after").or_else(|| text.contains("less than 1 ms after").then_some(0.5));
    let crash = number_before(&text, " s after the kill").expect("the crash is timed");
    let validity = numbers_after(&text, "Its lock is valid for ")[0];
    assert!(crash + 0.1 >= validity, "led {crash} s after the kill, but the lock had {validity} s left");

    // A node fails and restarts, and the leader stays.
    let last = leaders.last().expect("there are three leaders");
    let extends = format!("{last} still leads: it has extended the lock 3 times without that node");
    assert!(text.contains(&extends), "{text}");
    assert!(text.contains(&format!("All three nodes vote for {last} again")), "{text}");

    // All tokens in order, with their leaders.
    let tokens: Vec<(u64, String)> = output.stdout.lines().filter_map(token_line).collect();
    assert_safe!(tokens.is_sorted_by(|earlier, later| earlier.0 < later.0), "{tokens:?}");
    assert_eq!(tokens.iter().map(|(_, name)| name.clone()).collect::<Vec<_>>(), leaders);

    assert_eq!(left_behind(&output.stdout), Vec::<String>::new());
    let handover = handover.expect("the handover is timed");
    let total = output.took.as_secs_f64();
    figure("demo", &format!("{total:.1} s; handover {handover} ms, crash failover {crash} s at a ttl of 2 s"));
}

#[test]
fn the_demo_requires_nothing_and_answers_in_json() {
    let help = run("demo", demo(&["--help"]), SOON).stdout;
    assert!(help.contains("--redis") && !help.contains("required"), "{help}");
    let mut command = Command::new("env");
    command.arg("PATH=/nowhere").arg(binary()).args(["demo", "-o", "json"]);
    let printed = run("demo", command, SOON).stdout;
    let lines: Vec<serde_json::Value> = printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines[0]["step"] == 0 && lines[1]["well"] == false, "{printed}");
}

#[test]
#[ignore = "needs redis"]
fn the_demo_leaves_no_key_on_given_nodes_and_shows_no_secret() {
    let _ports = DemoPorts::claim();
    let servers = Servers::start(3);
    for server in servers.iter() {
        assert_eq!(server.cli(&["CONFIG", "SET", "requirepass", "S3cr3t-demo"]).text(), "OK");
    }
    let mut command = demo(&["--ttl", "1s"]);
    command.env("REDLEADER_REDIS", servers.urls().join(",")).env("REDLEADER_REDIS_PASSWORD", "S3cr3t-demo");
    command.env("REDLEADER_LOCK", "another-lock").env("REDLEADER_RENEW_EVERY", "not for the demo");
    let output = run("demo", command, LIMIT);
    let text = words(&output.stdout);
    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    assert!(text.contains("3 of 3 nodes answer"), "{text}");
    assert!(text.contains("does not stop nodes that were given with --redis"), "{text}");
    assert!(!format!("{}{}", output.stdout, output.stderr).contains("S3cr3t"));
    for server in servers.iter() {
        let mut client = server.client().unwrap();
        client.call(&["AUTH", "S3cr3t-demo"]).unwrap();
        assert_eq!(client.call(&["DBSIZE"]).unwrap().int(), Some(0), "keys are left on {}", server.address());
    }
    assert_eq!(left_behind(&output.stdout), Vec::<String>::new());
}

#[test]
#[ignore = "needs redis"]
fn the_demo_reports_why_nodes_cannot_form_a_quorum() {
    let servers = Servers::start(1);
    let reachable = servers[0].url();
    let alias = format!("redis://localhost:{}", servers[0].port());
    for (list, faults) in [
        (
            format!("{reachable},redis://127.0.0.1:1,redis://127.0.0.1:2"),
            ["127.0.0.1:1: connect", "127.0.0.1:2: connect"],
        ),
        (format!("{reachable},{alias},redis://127.0.0.1:1"), ["same-node: two addresses", "127.0.0.1:1: connect"]),
    ] {
        let output = run("demo", demo(&["--redis", &list]), LIMIT);
        assert_eq!(output.code, 1, "{}{}", output.stdout, output.stderr);
        let text = words(&output.stdout);
        assert!(text.contains("cannot form a quorum: 1 of 3 can vote, 2 required"), "{text}");
        assert!(faults.iter().all(|fault| text.contains(fault)), "{text}");
        assert!(servers[0].cli(&["DBSIZE"]).int() == Some(0));
    }
}

#[test]
fn without_a_server_program_the_demo_says_how_to_install_one() {
    let empty = TempDir::new();
    // With `env`, since the PATH of the command itself must be intact.
    let mut command = Command::new("env");
    command.arg(format!("PATH={}", empty.path().display())).arg(binary()).arg("demo");
    let output = run("demo", command, LIMIT);
    assert_eq!(output.code, 1, "{}{}", output.stdout, output.stderr);
    assert!(output.stdout.contains("apt-get install redis-server") && output.stdout.contains("--redis"));
    assert!(!output.stdout.contains("brew"), "redleader runs only on Linux");
}

/// Returns a search path that begins with `directory`, and installs a script as `redis-server` there.
fn path_with_server(directory: &TempDir, script: &str) -> String {
    std::fs::set_permissions(directory.write("redis-server", script), Permissions::from_mode(0o755)).unwrap();
    format!("{}:{}", directory.path().display(), std::env::var_os("PATH").unwrap().display())
}

#[test]
#[ignore = "needs redis"]
fn the_demo_starts_its_servers_although_the_locale_is_not_installed() {
    let _ports = DemoPorts::claim();
    let directory = TempDir::new();
    // The host may have Redis 7.0, which ignores a missing locale, so the script imitates the check of Redis 8.
    let script = r#"#!/bin/sh
        PATH=${PATH#*:}
        [ "$1" = - ] && [ "${LC_ALL:-$LANG}" = xx_XX.UTF-8 ] || exec redis-server "$@""#;
    let mut command = demo(&[]);
    command.env("PATH", path_with_server(&directory, script)).env("LANG", "xx_XX.UTF-8").env_remove("LC_ALL");

    let demo = Process::start("demo", command);
    wait_until("the replicas start", SOON, || demo.stdout().iter().any(|line| line.text.contains("quarantine: ")));
}

#[test]
#[ignore = "needs redis"]
fn the_demo_starts_again_if_a_port_was_taken_but_not_for_ever() {
    let _ports = DemoPorts::claim();
    let other = Servers::start(1);
    let directory = TempDir::new();
    // The demo checks each port first, so this moves its server to a taken one whenever $IS_TAKEN succeeds.
    let script = r#"#!/bin/sh
        PATH=${PATH#*:}
        [ "$1" = - ] && $IS_TAKEN || exec redis-server "$@"
        sed "s/^port .*/port $TAKEN_PORT/" | redis-server -"#;
    let path = path_with_server(&directory, script);
    let with_taken_port = |condition: &str| {
        let mut command = demo(&[]);
        command.env("PATH", &path);
        command.env("IS_TAKEN", condition).env("TAKEN_PORT", other[0].port().to_string());
        command
    };

    let once = Process::start("demo", with_taken_port(&format!("mkdir {}", directory.join("once").display())));
    eventually("the replicas start", SOON, || once.stdout().into_iter().find(|it| it.text.contains("quarantine: ")));
    assert!(once.stderr().iter().any(|line| line.text.contains("starts again")));
    once.signal(Signal::TERM);
    assert_eq!(once.wait_exit(SOON), 1);

    let always = run("demo", with_taken_port("true"), SOON);
    assert_eq!((always.code, always.stderr.matches("starts again").count()), (1, 2), "{always:?}");
}

#[test]
#[ignore = "needs redis"]
fn the_demo_leaves_nothing_behind_after_any_signal() {
    let _ports = DemoPorts::claim();
    // Ctrl-C, a termination request, a closed terminal, a panic, and a signal that cannot be handled.
    for (signal, code) in
        [(Signal::INT, 1), (Signal::TERM, 1), (Signal::HUP, 1), (Signal::ABORT, 134), (Signal::KILL, 137)]
    {
        let process = Process::start("demo", demo(&[]));
        let output = || process.stdout().into_iter().map(|line| line.text + "\n").collect::<String>();
        wait_until("the demo has started its replicas", SOON, || output().contains("quarantine: "));
        let processes = children(process.pid());
        assert_eq!(processes.len(), 6, "three nodes and three replicas: {processes:?}");
        process.signal(signal);
        assert_eq!(process.wait_exit(SOON), code, "{signal:?}: {}", output());
        let running = || processes.iter().filter(|pid| is_running(**pid)).count();
        wait_until("the demo's children have exited", SOON, || running() == 0);
        wait_until("nothing is left", SOON, || left_behind(&output()).is_empty());
    }
}

#[test]
#[ignore = "needs redis"]
fn the_demo_says_why_the_lock_has_moved_unasked() {
    let _ports = DemoPorts::claim();
    let process = Process::start("demo", demo(&[]));
    wait_until("a Redis node fails", LIMIT, || {
        process.stdout().iter().any(|line| line.text.contains("Redis node fails"))
    });

    // For the leader, an overloaded host looks like Redis nodes that do not answer.
    let is_server =
        |pid: &u32| std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.contains("-server"));
    for pid in children(process.pid()).into_iter().filter(is_server) {
        // The demo may have just killed this server.
        let _ = kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), Signal::STOP);
    }

    assert_eq!(process.wait_exit(LIMIT), 1);
    let error = words(&process.stdout().into_iter().map(|line| line.text + "\n").collect::<String>());
    assert!(error.contains("step-down reason: renew-timeout") && error.contains("overloaded host"), "{error}");
}

fn demo(args: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.arg("demo").args(args);
    command
}

/// Joins the text into one line, with single spaces.
fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns `X` from every `X leads, …`.
fn leaders(text: &str) -> Vec<String> {
    let before = text.match_indices(" leads, ").filter_map(|(at, _)| text[..at].rsplit(' ').next());
    before.map(str::to_owned).collect()
}

fn numbers_after(text: &str, mark: &str) -> Vec<f64> {
    text.split(mark).skip(1).filter_map(|rest| rest.split(' ').next()?.parse().ok()).collect()
}

fn number_before(text: &str, mark: &str) -> Option<f64> {
    text.split(mark).next().filter(|before| before.len() < text.len())?.rsplit(' ').next()?.parse().ok()
}

fn token_line(line: &str) -> Option<(u64, String)> {
    let mut words = line.split_whitespace();
    let (token, name) = (words.next()?.parse().ok()?, words.next()?.to_owned());
    words.next().is_none().then_some((token, name))
}

/// Lists processes and abstract sockets that have the demo's lock name or one of its ports, and its files in the usual
/// directories.
fn left_behind(output: &str) -> Vec<String> {
    let lock = output.split_whitespace().find(|word| word.starts_with("redleader-demo-"));
    let lock = lock.expect("the demo names its lock").to_owned();
    // Nodes that the test has started have lower ports.
    let ports: BTreeSet<&str> = output
        .split(|ch: char| ch.is_whitespace() || ch == ',')
        .filter_map(|word| word.strip_prefix("127.0.0.1:"))
        .filter(|port| port.parse().is_ok_and(|port: u16| (30_100..32_700).contains(&port)))
        .collect();
    let mut left = Vec::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Ok(words) = std::fs::read(entry.path().join("cmdline")) else { continue };
        let line = String::from_utf8_lossy(&words).replace('\0', " ");
        let is_node = line.contains("-server") && ports.iter().any(|port| line.contains(&format!("127.0.0.1:{port}")));
        if line.contains(&lock) || is_node {
            left.push(line);
        }
    }
    let sockets = std::fs::read_to_string("/proc/net/unix").unwrap();
    left.extend(sockets.lines().filter(|line| line.contains(&lock)).map(str::to_owned));
    for directory in [std::env::temp_dir(), ".".into(), "/".into()] {
        let files = std::fs::read_dir(directory).unwrap().flatten().map(|file| file.path().display().to_string());
        left.extend(files.filter(|file| file.contains("redleader-demo") || file.ends_with("/dump.rdb")));
    }
    left
}

/// Returns the children of a single-threaded process.
fn children(pid: u32) -> Vec<u32> {
    let list = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    list.split_whitespace().map(|pid| pid.parse().unwrap()).collect()
}

fn is_running(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with('Z'))
}
