//! No process of a leadership outlives it, whether the wrapper, the watchdog or the child fails.

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use test_support::witness::{SILENCE, Witness, as_service, children, deadline_ms, exists, signal, watchdog};
use test_support::{
    HttpConnection, Mode, Port, Process, Proxy, Replica, ReplicaOptions, SOON, Servers, boot_ms, eventually, figure,
    let_time_pass, quoted, run, wait_until,
};

/// The grace period is long enough for a busy host.
const SETTINGS: [&str; 8] = ["--ttl", "2s", "--grace", "600ms", "--node-timeout", "300ms", "--log-level", "debug"];

/// The way in which the witness is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// As the child.
    Child,
    /// Started by a shell that waits for it.
    Shell,
    /// Forked twice, in its own session.
    Daemon,
}

impl Form {
    const ALL: [Self; 3] = [Self::Child, Self::Shell, Self::Daemon];

    fn script(self, witness: &Witness) -> String {
        let command = witness.command();
        match self {
            Self::Child => format!("exec {command}"),
            Self::Shell => format!("{command} & wait"),
            Self::Daemon => format!("(setsid sh -c {} &) ; exec sleep 600", quoted(format!("{command} & exit 0"))),
        }
    }
}

struct Scene {
    witness: Witness,
    replica: Replica,
    token: u64,
}

impl Scene {
    /// Starts a leader, and waits until its witness writes.
    fn start(nodes: &[String], lock: &str, args: &[&str], script: impl Fn(&Witness) -> String) -> Self {
        let witness = Witness::new();
        let options = ReplicaOptions::new(lock, "a", nodes).args(SETTINGS).args(args.iter().copied());
        let replica = as_service(options.child(["sh", "-c", &script(&witness)])).start();
        let token = replica.wait_elected(1, SOON).number("token").unwrap();
        witness.wait_written(0, SOON);
        Self { witness, replica, token }
    }

    /// Waits until the witness is silent. Returns the time of its last line and the deadline.
    #[track_caller]
    fn end(&self, name: &str) -> (u64, u64) {
        let last = self.witness.wait_silent(SOON);
        let deadline = deadline_ms(&self.replica, self.token).expect("the watchdog received a deadline");
        let at = last.at_us / 1000;
        assert!(at < deadline, "{name}: the last line is {} ms after the deadline", at - deadline);
        let pids: Vec<u32> = self.witness.lines().iter().map(|line| line.pid).collect();
        wait_until(&format!("{name}: the witness is dead"), SOON, || pids.iter().all(|pid| !exists(*pid)));
        (at, deadline)
    }
}

/// Reported against another project: <https://github.com/multikernel/sandlock/issues/238>
#[test]
#[ignore = "needs clock-shim"]
fn a_wrapper_that_is_killed_leaves_nothing_behind() {
    let nodes = Servers::start(1);
    std::thread::scope(|scope| {
        for form in Form::ALL {
            let nodes = nodes.urls();
            scope.spawn(move || {
                let name = format!("wrapper killed with -9, {form:?}");
                let scene = Scene::start(&nodes, &format!("kill-{form:?}"), &[], |witness| form.script(witness));
                let watchdog_pid = watchdog(&scene.replica);
                let killed = scene.replica.kill9();
                let (last, deadline) = scene.end(&name);
                wait_until("the watchdog exits as well", SOON, || !exists(watchdog_pid));
                let after = last.saturating_sub(killed);
                figure(
                    &name,
                    &format!("last line {after} ms after the kill, {} ms before the deadline", deadline - last),
                );
            });
        }
    });
}

#[test]
#[ignore = "needs clock-shim"]
fn a_wrapper_that_is_stopped_does_not_keep_its_child_alive() {
    let nodes = Servers::start(1);
    std::thread::scope(|scope| {
        for form in Form::ALL {
            let nodes = nodes.urls();
            scope.spawn(move || {
                let name = format!("wrapper stopped, {form:?}");
                let scene = Scene::start(&nodes, &format!("stop-{form:?}"), &[], |witness| form.script(witness));
                scene.replica.stop();
                let stopped = boot_ms();
                let (last, deadline) = scene.end(&name);
                figure(
                    &name,
                    &format!(
                        "last line {} ms after the stop, {} ms before the deadline",
                        last - stopped,
                        deadline - last
                    ),
                );
                scene.replica.cont();
                // The replica resumes as a standby, and leads again with a new child.
                scene.witness.wait_written(scene.token, SOON);
                scene.replica.term();
                assert_eq!(scene.replica.wait_exit(SOON), 0);
            });
        }
    });
}

#[test]
#[ignore = "needs clock-shim"]
fn a_watchdog_that_is_killed_or_stopped_is_replaced_by_the_wrapper() {
    let nodes = Servers::start(1);
    std::thread::scope(|scope| {
        for form in Form::ALL {
            for by in [Signal::KILL, Signal::STOP] {
                let nodes = nodes.urls();
                scope.spawn(move || {
                    let what = if by == Signal::KILL { "killed with -9" } else { "stopped" };
                    let name = format!("watchdog {what}, {form:?}");
                    let lock = format!("guard-{}-{form:?}", by.as_raw());
                    let mut nodes = nodes;
                    let proxy = Proxy::start(nodes[0].trim_start_matches("redis://"));
                    nodes[0] = proxy.url();
                    let scene = Scene::start(&nodes, &lock, &["--on-exit", "release"], |witness| form.script(witness));
                    let watchdog_pid = watchdog(&scene.replica);
                    signal(watchdog_pid, by);
                    let done = boot_ms();
                    if by == Signal::STOP {
                        // The wrapper notices only when the watchdog has something to do.
                        proxy.set(Mode::Blackhole);
                    }
                    let (last, deadline) = scene.end(&name);
                    wait_until("the watchdog is gone", SOON, || !exists(watchdog_pid));
                    let after = last.saturating_sub(done);
                    figure(
                        &name,
                        &format!("last line {after} ms after it, {} ms before the deadline", deadline - last),
                    );
                    proxy.set(Mode::Pass);
                    scene.replica.term();
                    assert_eq!(scene.replica.wait_exit(SOON), 0);
                });
            }
        }
    });
}

/// Reported against another project: <https://github.com/hashicorp/consul/issues/9788>
#[test]
#[ignore = "needs clock-shim"]
fn a_child_that_ignores_its_signal_is_dead_before_another_may_lead() {
    let nodes = Servers::start(3);
    std::thread::scope(|scope| {
        for (name, traps) in [("obeys", ""), ("ignores TERM", "trap '' TERM INT HUP;")] {
            let nodes = &nodes;
            scope.spawn(move || {
                let lock = format!("stop-{name}").replace(' ', "-");
                let proxies: Vec<Proxy> = nodes.iter().map(|node| Proxy::start(&node.address())).collect();
                let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
                let scene = Scene::start(&urls, &lock, &[], |witness| format!("{traps} {} & wait; wait", witness.command()));
                let words = scene.witness.words();
                let b = ReplicaOptions::new(&lock, "b", &nodes.urls()).args(SETTINGS);
                let b = b.child(words.iter().map(String::as_str)).start();
                wait_until("b sees that a leads", SOON, || b.leader_json()["holder"] == "a");
                proxies.iter().for_each(|proxy| proxy.set(Mode::Blackhole));
                let cut = boot_ms();
                let first = scene.witness.wait_written(scene.token, SOON);
                let lines = scene.witness.lines();
                scene.witness.assert_exclusive();
                let last = lines.iter().rfind(|line| line.token == scene.token).unwrap().at_us / 1000;
                let deadline = deadline_ms(&scene.replica, scene.token).unwrap();
                assert!(last < deadline, "{name}: {} ms after the deadline", last - deadline);
                let gap = first.at_us / 1000 - last;
                figure(
                    &format!("child {name}"),
                    &format!("last line {} ms after the cut, {} ms before the deadline; the next one's first line {gap} ms later", last - cut, deadline - last),
                );
                b.term();
                assert_eq!(b.wait_exit(SOON), 0);
            });
        }
    });
}

/// Reported against another project: <https://github.com/hashicorp/consul/issues/2489>
#[test]
#[ignore = "needs clock-shim"]
fn no_signal_orphans_the_child() {
    const SIGNALS: [(&str, Signal); 9] = [
        ("TERM", Signal::TERM),
        ("INT", Signal::INT),
        ("QUIT", Signal::QUIT),
        ("HUP", Signal::HUP),
        ("ABRT", Signal::ABORT),
        ("USR1", Signal::USR1),
        ("USR2", Signal::USR2),
        ("PIPE", Signal::PIPE),
        ("ALRM", Signal::ALARM),
    ];
    let nodes = Servers::start(1);
    std::thread::scope(|scope| {
        for (name, sent) in SIGNALS {
            let nodes = &nodes;
            scope.spawn(move || {
                let lock = format!("signal-{name}");
                let scene = Scene::start(&nodes.urls(), &lock, &[], |witness| Form::Child.script(witness));
                signal(scene.replica.pid(), sent);
                if name == "PIPE" {
                    let before = scene.witness.lines().len();
                    wait_until("the child keeps writing", SOON, || scene.witness.lines().len() > before + 5);
                    assert!(scene.replica.leads(), "{name}");
                    scene.replica.term();
                }
                scene.replica.wait_exit(SOON);
                let last = scene.end(name).0;
                assert_eq!(nodes.values(&lock), [None], "{name}: the lock is released");
                let stepped_down = scene.replica.logged("stepped down")[0].number("boot_ms").unwrap();
                assert!(last <= stepped_down, "{name}: a line {} ms after the end", last - stepped_down);
            });
        }
    });
}

#[test]
#[ignore = "needs redis"]
fn a_terminal_that_is_closed_ends_the_child() {
    let nodes = Servers::start(1);
    let witness = Witness::new();
    let child = witness.command();
    let inside = format!(
        "{} run --lock terminal --redis {} --listen off --ttl 2s --identity tty -- {child}",
        quoted(test_support::binary()),
        nodes.urls()[0]
    );
    let mut command = Command::new("script");
    command.args(["--quiet", "--command", &inside, "/dev/null"]);
    let terminal = Process::start("script", command);
    let written = witness.wait_written(0, SOON);
    // When the process at its other end dies, the terminal closes and the kernel sends HUP.
    terminal.kill();
    let last = witness.wait_silent(SOON);
    wait_until("the witness is dead", SOON, || !exists(written.pid));
    figure("a closed terminal", &format!("{} lines", witness.lines().len()));
    assert!(last.token == written.token);
    wait_until("the lock is released", SOON, || nodes.values("terminal") == [None]);
}

/// Reported against another project: <https://github.com/ghostty-org/ghostty/pull/1168>
#[test]
#[ignore = "needs redis"]
fn a_loss_during_the_start_of_the_child_kills_no_other_process() {
    let runs = test_support::scale().pick(20, 1000);
    let nodes = Servers::start(1);
    let witness = Witness::new();
    // The bystander is another child of the script that starts the wrapper, and so in the same process group.
    // It exits once the wrapper has, because the test has no handle to kill it.
    let seen = witness.path("bystander");
    let control = Port::claim();
    let script = format!(
        "(while kill -0 $$; do echo alive > {}; sleep 0.05; done) & exec {} run --lock race --redis {} --listen off \
         --control {} --identity race --ttl 4s --log-format json -- sh -c 'sleep 600 & sleep 600'",
        seen.display(),
        quoted(test_support::binary()),
        nodes.urls()[0],
        control.address(),
    );
    let mut command = Command::new("sh");
    command.args(["-c", &script]);
    let process = Process::start("race", command);
    let mut rng = test_support::Rng::seeded("race");
    let mut control =
        eventually("the replica listens", SOON, || HttpConnection::connect(&control.address(), SOON).ok());
    let mut last_token = None;
    for _ in 0..runs {
        // Poll without a pause, because the child starts within a few milliseconds.
        let began = boot_ms();
        last_token = loop {
            let report: serde_json::Value = serde_json::from_str(&control.get("/leader").unwrap().body).unwrap();
            if report["leading"] == true && report["token"].as_u64() > last_token {
                break report["token"].as_u64();
            }
            assert!(Duration::from_millis(boot_ms() - began) < SOON, "the replica is not elected: {report}");
        };
        let_time_pass("0 to 3 ms after the election", rng.duration(Duration::ZERO, Duration::from_millis(3)));
        assert_eq!(control.request("POST", "/resign?for=0s", "").unwrap().status, 202);
    }
    let _ = std::fs::remove_file(&seen);
    wait_until("the bystander still runs", SOON, || seen.exists());
    process.signal(Signal::TERM);
    assert_eq!(process.wait_exit(SOON), 0);
    let log: Vec<serde_json::Value> =
        process.stderr().iter().filter_map(|line| serde_json::from_str(&line.text).ok()).collect();
    let follows_step_down = |at: usize| {
        log[..at].iter().any(|line| line["message"] == "stepping down" && line["token"] == log[at]["token"])
    };
    let races = (0..log.len()).filter(|at| log[*at]["message"] == "program started" && follows_step_down(*at)).count();
    assert!(races > 0, "no leadership ended while its child was starting");
    figure("loss at the start of the child", &format!("{races} of {runs} leaderships ended during the start"));
}

/// Reported against another project: <https://github.com/krallin/tini/issues/95>
#[test]
#[ignore = "needs root"]
fn as_pid_1_the_wrapper_reaps_and_kills_orphans_as_root() {
    let nodes = Servers::start(1);
    let witness = Witness::new();
    let command = witness.command();
    // 50 orphans that exit at once, and 50 that stay.
    let script = format!("for i in $(seq 50); do (sleep 0.2 &) ; (setsid sleep 600 &) ; done; {command}");
    let mut command = Command::new("unshare");
    command.args(["--pid", "--fork", "--mount-proc", "--kill-child=KILL"]);
    command.arg(test_support::binary()).args(["run", "--lock", "pid1", "--redis", &nodes.urls()[0], "--listen", "off"]);
    command.args(["--identity", "pid1", "--ttl", "2s", "--log-format", "json", "--", "sh", "-c", &script]);
    let process = Process::start("pid1", command);
    witness.wait_written(0, SOON);
    let first = eventually("the first process of the namespace runs", SOON, || {
        children(process.pid()).first().map(|(pid, _)| *pid)
    });
    let_time_pass("the short-lived orphans exit and are reaped", Duration::from_millis(1500));
    let zombies = || {
        let mut command = Command::new("nsenter");
        command.args(["--target", &first.to_string(), "--pid", "--mount", "ps", "-eo", "stat="]);
        let output = run("ps", command, SOON).stdout;
        (output.lines().filter(|line| line.starts_with('Z')).count(), output.lines().count())
    };
    let (dead, all) = zombies();
    assert!(all > 50, "expected 50 running orphans: {all} processes");
    assert_eq!(dead, 0, "zombies among {all} processes");
    let began = boot_ms();
    signal(first, Signal::TERM);
    assert_eq!(process.wait_exit(SOON), 0);
    figure("wrapper as PID 1", &format!("{all} processes, no zombie; all ended {} ms after TERM", boot_ms() - began));
}

/// Reported against another project: <https://github.com/F1bonacc1/process-compose/issues/520>
#[test]
#[ignore = "needs clock-shim"]
fn a_child_that_ignores_termination_signals_is_killed_with_its_group() {
    let nodes = Servers::start(1);
    let name = "child that ignores signals";
    let script =
        |witness: &Witness| format!("sh -c \"trap '' TERM INT HUP; {} & wait; wait\"; true", witness.command());
    let scene = Scene::start(&nodes.urls(), "ignores", &["--stop-timeout", "700ms"], script);
    let began = boot_ms();
    scene.replica.term();
    assert_eq!(scene.replica.wait_exit(SOON), 0);
    let (last, _) = scene.end(name);
    let took = last - began;
    figure(name, &format!("last line {took} ms after TERM, stop timeout 700 ms"));
    assert!(took <= 700 + 500, "the child wrote {took} ms after TERM");
}

/// Reported against another project: <https://github.com/Yelp/dumb-init/issues/80>
#[test]
#[ignore = "needs redis"]
fn background_processes_of_an_exited_child_are_killed_and_reported() {
    let nodes = Servers::start(1);
    for form in ["& exit 0", "& true"] {
        let witness = Witness::new();
        let command = witness.command();
        let script = format!("setsid {command} >/dev/null 2>&1 {form}; sleep 0.3; exit 4");
        let script = if form == "& exit 0" { format!("{command} {form}") } else { script };
        let replica =
            ReplicaOptions::new("orphans", "a", &nodes.urls()).args(SETTINGS).child(["sh", "-c", &script]).start();
        let code = replica.wait_exit(SOON);
        assert_eq!(code, if form == "& exit 0" { 0 } else { 4 });
        let line = &replica.logged("program ended")[0];
        assert!(line.number("elapsed_ms").is_some() && line.number("code") == Some(u64::try_from(code).unwrap()));
        assert_eq!(replica.logged("stepped down")[0].text("reason"), "child-exited");
        assert_eq!(nodes.values("orphans"), [None]);
        let lines = witness.lines().len();
        let_time_pass("a surviving witness would write", SILENCE);
        assert_eq!(witness.lines().len(), lines, "a process that was left behind writes after the end");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_child_that_fails_at_once_makes_no_hot_loop() {
    let nodes = Servers::start(1);
    let options = ReplicaOptions::new("hot-loop", "a", &nodes.urls()).args(SETTINGS).args(["--on-exit", "release"]);
    let replica = options.child(["sh", "-c", "sleep 0.05; exit 9"]).start();
    replica.wait_elected(1, SOON);
    let began = boot_ms();
    replica.wait_elected(3, SOON);
    let took = boot_ms() - began;
    assert!(took >= 3000, "three leaderships within {took} ms, despite backoffs of 1 s and 2 s");
    figure("failing child", &format!("a child that fails in 50 ms: third leadership {took} ms after the first"));
    replica.term();
    assert_eq!(replica.wait_exit(SOON), 0);
}
