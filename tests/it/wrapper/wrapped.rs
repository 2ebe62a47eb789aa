//! The behaviour of the wrapper: exit codes, signals, the child's environment, policies and hooks.

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use test_support::witness::{as_service, children, exists, watchdog};
use test_support::{
    Flavour, Replica, ReplicaOptions, SOON, Server, ServerOptions, Servers, TempDir, binary, eventually, figure, run,
    stays_true, wait_until, with_timers,
};

const SETTINGS: [&str; 4] = ["--ttl", "2s", "--node-timeout", "400ms"];

/// One node is enough for tests in which no node fails.
fn options(nodes: &Servers, lock: &str) -> ReplicaOptions {
    ReplicaOptions::new(lock, "a", &nodes.urls()).args(SETTINGS)
}

fn sh(options: ReplicaOptions, script: &str) -> ReplicaOptions {
    options.child(["sh", "-c", script])
}

#[track_caller]
fn started(replica: &Replica) -> u32 {
    let line = replica.wait_for_message("program started", 1, SOON);
    u32::try_from(line.number("pid").expect("the log line has a pid")).unwrap()
}

/// The test's action on the wrapper.
enum Action {
    Nothing,
    Send(Signal),
}

/// The name, the flags, the script, the action and the exit code.
type Row = (&'static str, &'static [&'static str], &'static str, Action, i32);

const TABLE: [Row; 24] = [
    ("the child's code", &[], "exit 3", Action::Nothing, 3),
    ("the child's zero", &[], "exit 0", Action::Nothing, 0),
    ("the largest code", &[], "exit 255", Action::Nothing, 255),
    ("the child's signal", &[], "kill -9 $$", Action::Nothing, 137),
    ("the child's own TERM", &[], "kill -TERM $$", Action::Nothing, 143),
    ("asked to stop: TERM", &[], "exec sleep 60", Action::Send(Signal::TERM), 0),
    ("asked to stop: INT", &[], "exec sleep 60", Action::Send(Signal::INT), 0),
    (
        "asked to stop, ends with a code",
        &[],
        "trap 'exit 9' TERM; while :; do sleep 0.05; done",
        Action::Send(Signal::TERM),
        0,
    ),
    (
        "asked to stop, ignores it",
        &["--stop-timeout", "300ms"],
        "trap '' TERM; exec sleep 60",
        Action::Send(Signal::TERM),
        0,
    ),
    (
        "another stop signal",
        &["--stop-signal", "USR1"],
        "trap 'exit 9' USR1; trap '' TERM; while :; do sleep 0.05; done",
        Action::Send(Signal::TERM),
        0,
    ),
    ("HUP is forwarded", &[], "trap 'exit 11' HUP; while :; do sleep 0.05; done", Action::Send(Signal::HUP), 11),
    ("QUIT is forwarded", &[], "trap 'exit 12' QUIT; while :; do sleep 0.05; done", Action::Send(Signal::QUIT), 12),
    ("USR1 is forwarded", &[], "trap 'exit 13' USR1; while :; do sleep 0.05; done", Action::Send(Signal::USR1), 13),
    ("USR2 is forwarded", &[], "trap 'exit 14' USR2; while :; do sleep 0.05; done", Action::Send(Signal::USR2), 14),
    ("ALRM is forwarded", &[], "trap 'exit 15' ALRM; while :; do sleep 0.05; done", Action::Send(Signal::ALARM), 15),
    ("ABRT is forwarded", &[], "trap 'exit 16' ABRT; while :; do sleep 0.05; done", Action::Send(Signal::ABORT), 16),
    (
        "VTALRM is forwarded",
        &[],
        "trap 'exit 17' VTALRM; while :; do sleep 0.05; done",
        Action::Send(Signal::VTALARM),
        17,
    ),
    ("PROF is forwarded", &[], "trap 'exit 18' PROF; while :; do sleep 0.05; done", Action::Send(Signal::PROF), 18),
    ("WINCH is forwarded", &[], "trap 'exit 19' WINCH; while :; do sleep 0.05; done", Action::Send(Signal::WINCH), 19),
    ("CONT is forwarded", &[], "trap 'exit 20' CONT; while :; do sleep 0.05; done", Action::Send(Signal::CONT), 20),
    ("TSTP is forwarded", &[], "trap 'exit 21' TSTP; while :; do sleep 0.05; done", Action::Send(Signal::TSTP), 21),
    ("IO is forwarded", &[], "trap 'exit 22' IO; while :; do sleep 0.05; done", Action::Send(Signal::IO), 22),
    ("PWR is forwarded", &[], "trap 'exit 23' PWR; while :; do sleep 0.05; done", Action::Send(Signal::POWER), 23),
    ("HUP kills a child without a handler", &[], "exec sleep 60", Action::Send(Signal::HUP), 129),
];

#[test]
#[ignore = "needs redis"]
fn exit_codes_and_signals_match_the_table() {
    let nodes = Servers::start(1);
    std::thread::scope(|scope| {
        for (index, (name, args, script, act, code)) in TABLE.iter().enumerate() {
            let nodes = &nodes;
            scope.spawn(move || {
                let options = options(nodes, &format!("job-{index}")).args(args.iter().copied());
                let ready = TempDir::new();
                let marked = format!("touch {}; {script}", ready.join("ready").display());
                // Create the `ready` file only after the traps are set.
                let script = match script.rsplit_once("; while") {
                    Some((traps, _)) => {
                        format!("{traps}; touch {}; while :; do sleep 0.05; done", ready.join("ready").display())
                    }
                    None => marked,
                };
                let replica = as_service(sh(options, &script)).start();
                started(&replica);
                wait_until("the child has set its traps", SOON, || ready.join("ready").exists());
                if let Action::Send(signal) = act {
                    test_support::witness::signal(replica.pid(), *signal);
                }
                assert_eq!(replica.wait_exit(SOON), *code, "{name}");
                assert_eq!(nodes.values(&format!("job-{index}")), [None], "{name}: the lock is released");
            });
        }
    });
}

#[test]
#[ignore = "needs redis"]
fn a_command_that_cannot_run_is_rejected_before_any_campaign() {
    let nodes = Servers::start(1);
    let directory = TempDir::new();
    let plain = directory.write("plain", "no program\n").display().to_string();
    let folder = directory.path().display().to_string();
    for (words, code, wanted) in [
        (&["no-such-program"][..], 127, "CMD no-such-program: not found"),
        (&["/no/such/program", "x"], 127, "CMD /no/such/program: not found"),
        (&[plain.as_str()], 126, "not executable"),
        (&[folder.as_str()], 126, "not executable"),
        (&[""], 127, "not found"),
    ] {
        let replica = options(&nodes, "job-lookup").child(words.iter().copied()).start();
        assert_eq!(replica.wait_exit(SOON), code, "{words:?}");
        let text: String = replica.process().stderr().iter().map(|line| line.text.clone() + "\n").collect();
        assert!(text.contains(wanted), "{words:?}: {text}");
        assert!(replica.logged("elected").is_empty(), "{words:?}");
    }
    for flag in ["--on-elected", "--on-stepped-down"] {
        let replica = options(&nodes, "job-lookup").args([flag, "no-such-hook now"]).start();
        assert_eq!(replica.wait_exit(SOON), 127, "{flag}");
        let text: String = replica.process().stderr().iter().map(|line| line.text.clone()).collect();
        assert!(text.contains(&format!("{flag} no-such-hook: not found")), "{text}");
    }
    // A script without a shebang runs in a shell, as it would when started from one.
    let script = directory.write("script", "exit 5\n");
    let mut command = Command::new("chmod");
    command.arg("755").arg(&script);
    assert_eq!(run("chmod", command, SOON).code, 0);
    let replica = options(&nodes, "job-lookup").child([script.to_str().unwrap()]).start();
    assert_eq!(replica.wait_exit(SOON), 5);
    // A script with a missing interpreter is rejected.
    let odd = directory.write("odd", "#!/no/such/interpreter\n");
    let mut command = Command::new("chmod");
    command.arg("755").arg(&odd);
    assert_eq!(run("chmod", command, SOON).code, 0);
    let replica = options(&nodes, "job-lookup").child([odd.to_str().unwrap()]).start();
    assert_eq!(replica.wait_exit(SOON), 127);
}

#[test]
#[ignore = "needs redis"]
fn a_long_command_line_reaches_the_child() {
    let (nodes, word) = (Servers::start(1), "x".repeat(100_000));
    let script = "test $# = 5 && test ${#5} = 100000";
    // The watchdog has one grace period to start, and an unoptimised build is slow to decode half a megabyte.
    let options = ReplicaOptions::new("job-long", "a", &nodes.urls()).args(["--grace", "4s"]);
    let replica = sh(options, script).child(["sh"]).child([word.as_str(); 5]).start();
    assert_eq!(replica.wait_exit(SOON), 0);
}

#[test]
fn invalid_values_are_rejected_with_the_name_of_the_flag() {
    for (args, wanted) in [
        (["--on-exit", "again"], "--on-exit: must be one of: exit, restart, release"),
        (["--on-lost", "kill"], "--on-lost: must be one of: stop, signal=SIG, exit"),
        (["--on-lost", "signal=9"], "--on-lost: must be one of: TERM, INT, QUIT"),
        (["--stop-signal", "STOP"], "--stop-signal: must be one of: TERM, INT, QUIT"),
        (["--hook-timeout", "5"], "--hook-timeout: has no unit"),
        (["--hook-timeout", "0s"], "--hook-timeout: must be at least 1ms"),
        (["--on-elected", "it's"], "--on-elected: has an unclosed quote"),
        (["--on-stepped-down", " "], "--on-stepped-down: is empty"),
    ] {
        let mut command = Command::new(binary());
        command.args(["run", "--lock", "x", "--redis", "redis://127.0.0.1:1"]).args(args).args(["--", "true"]);
        let output = run("redleader", command, SOON);
        assert_eq!(output.code, 64, "{args:?}: {}", output.stderr);
        assert!(output.stderr.contains(wanted), "{args:?}: {}", output.stderr);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_child_and_its_watchdog_get_five_redleader_env_vars_and_no_secret() {
    const SECRET: &str = "S3cr3tT0ken";
    let node = Server::start(Flavour::Redis70, ServerOptions::new().password(SECRET));
    let directory = TempDir::new();
    let (seen, stdin) = (directory.join("seen"), directory.join("stdin"));
    let script = format!("env > {}; readlink /proc/self/fd/0 > {}; exec sleep 60", seen.display(), stdin.display());
    let options = ReplicaOptions::new("job-env", "a", &[node.url()]).args(SETTINGS);
    let replica = sh(options, &script)
        .env("REDLEADER_REDIS_PASSWORD", SECRET)
        .env("REDLEADER_LOG_LEVEL", "trace")
        .env("REDLEADER_SOMETHING_NEW", SECRET)
        .env("APP_SETTING", "kept")
        .start();
    let pid = started(&replica);
    let text = eventually("the child has written its environment", SOON, || {
        std::fs::read_to_string(&stdin).ok().filter(|text| !text.is_empty())?;
        std::fs::read_to_string(&seen).ok()
    });
    let mut ours: Vec<&str> = text.lines().filter(|line| line.starts_with("REDLEADER_")).collect();
    ours.sort_unstable();
    let token = replica.wait_elected(1, SOON).number("token").unwrap();
    let expected = [
        "REDLEADER_IDENTITY=a".to_owned(),
        "REDLEADER_LOCK=job-env".to_owned(),
        format!("REDLEADER_OWN_CONTROL={}", replica.control()),
        format!("REDLEADER_TOKEN={token}"),
        format!("REDLEADER_URL=http://{}", replica.address()),
    ];
    assert_eq!(ours, expected);
    assert!(text.contains("APP_SETTING=kept"));
    for process in [pid, watchdog(&replica)] {
        for file in ["environ", "cmdline"] {
            let bytes = std::fs::read(format!("/proc/{process}/{file}")).unwrap();
            assert!(!String::from_utf8_lossy(&bytes).contains(SECRET), "{process}/{file}");
        }
    }
    let log: String = replica.process().stderr().iter().map(|line| line.text.clone() + "\n").collect();
    assert!(!log.contains(SECRET), "{log}");
    // Its standard input is that of the wrapper, and not a socket.
    let own = std::fs::read_link(format!("/proc/{}/fd/0", replica.pid())).unwrap();
    assert_eq!(std::fs::read_to_string(&stdin).unwrap().trim(), own.to_str().unwrap());
    // Until the command sleeps, its dynamic loader may have a library open.
    let stat = || std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    wait_until("the script's last command sleeps", SOON, || stat().contains("(sleep) S"));
    // The descriptors of the wrapper are passed on, and no others.
    let open = |pid: u32| -> Vec<String> {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
    };
    let link = |pid: u32, fd: &str| std::fs::read_link(format!("/proc/{pid}/fd/{fd}")).ok();
    for fd in open(pid) {
        assert_eq!(link(pid, &fd), link(replica.pid(), &fd), "descriptor {fd} is not the wrapper's own");
        assert!(!link(pid, &fd).unwrap().to_string_lossy().starts_with("socket:"), "descriptor {fd} is a socket");
    }
    replica.term();
    assert_eq!(replica.wait_exit(SOON), 0);
}

#[test]
#[ignore = "needs redis"]
fn a_child_starts_with_default_signals_in_its_own_process_group() {
    let nodes = Servers::start(1);
    let directory = TempDir::new();
    let seen = directory.join("status");
    let script = format!("exec cat /proc/self/status /proc/self/stat > {}", seen.display());
    let replica = sh(options(&nodes, "job-signals"), &script).start();
    assert_eq!(replica.wait_exit(SOON), 0);
    let text = std::fs::read_to_string(&seen).unwrap();
    let mask = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap().trim().to_owned();
    for name in ["SigBlk:", "SigIgn:"] {
        // Signals without a name belong to the C library.
        assert_eq!(u64::from_str_radix(&mask(name), 16).unwrap() & 0x7fff_ffff, 0, "{name}: {text}");
    }
    let stat: Vec<&str> = text.lines().last().unwrap().split(' ').collect();
    assert_eq!(stat[0], stat[4], "the child is its process group's leader");
}

#[test]
#[ignore = "needs redis"]
fn on_exit_restart_keeps_the_lock_and_doubles_its_pauses() {
    let nodes = Servers::start(1);
    let replica = sh(options(&nodes, "job-restart").args(["--on-exit", "restart"]), "sleep 0.05; exit 7").start();
    let ends: Vec<u64> = (1..=3).map(|n| replica.wait_for_message("program ended", n, SOON).read_boot_ms).collect();
    let pauses: Vec<u64> =
        replica.logged("the child ended: restarting it").iter().filter_map(|line| line.number("pause_ms")).collect();
    assert_eq!(pauses[..2], [1000, 2000]);
    assert!(ends[1] - ends[0] >= 1000 && ends[2] - ends[1] >= 2000, "{ends:?}");
    assert_eq!(replica.logged("elected").len(), 1, "one leadership");
    assert!(replica.leads());
    replica.term();
    assert_eq!(replica.wait_exit(SOON), 0, "asked to stop while no child runs");
}

#[test]
#[ignore = "needs redis"]
fn on_exit_release_lets_another_replica_lead() {
    let nodes = Servers::start(1);
    let args = ["--on-exit", "release"];
    let a = sh(options(&nodes, "job-release").args(args), "exit 7").start();
    let first = a.wait_for_message("stepping down", 1, SOON);
    assert_eq!(first.text("reason"), "child-exited");
    let second = a.wait_elected(2, SOON).number("boot_ms").unwrap();
    let ended = first.number("boot_ms").unwrap();
    assert!(second - ended >= 1000, "{} ms between two leaderships of a child that ends at once", second - ended);
    assert!(a.is_running());
    a.term();
    assert_eq!(a.wait_exit(SOON), 0);
}

#[test]
#[ignore = "needs redis"]
fn on_lost_exit_ends_with_75_after_the_child_and_on_lost_signal_sends_that_signal() {
    let mut nodes = Servers::start(1);
    let directory = TempDir::new();
    let log = directory.join("log");
    let script = format!(
        "trap 'echo usr1 >> {0}; exit 0' USR1; trap 'echo term >> {0}; exit 0' TERM; while :; do sleep 0.02; done",
        log.display()
    );
    let exits = sh(options(&nodes, "job-lost-exit").args(["--on-lost", "exit"]), "trap '' TERM; exec sleep 60").start();
    let signals = sh(options(&nodes, "job-lost-signal").args(["--on-lost", "signal=USR1"]), &script).start();
    let pid = started(&exits);
    started(&signals);
    nodes[0].kill();
    assert_eq!(exits.wait_exit(SOON), 75);
    assert!(!exists(pid), "the child is dead when the wrapper ends");
    signals.wait_for_message("stepped down", 1, SOON);
    eventually("the child got the signal", SOON, || std::fs::read_to_string(&log).ok().filter(|text| text == "usr1\n"));
    assert!(signals.is_running(), "the wrapper keeps running as a standby");
    signals.term();
    assert_eq!(signals.wait_exit(SOON), 0);
}

#[test]
#[ignore = "needs redis"]
fn on_lost_stop_restarts_the_child_after_the_next_election() {
    let mut nodes = Servers::start(1);
    let replica = sh(options(&nodes, "job-lost-stop"), "exec sleep 60").start();
    let first = started(&replica);
    nodes[0].kill();
    let lost = replica.wait_for_message("stepped down", 1, SOON);
    assert_eq!(lost.text("reason"), "renew-timeout");
    wait_until("the child is gone", SOON, || !exists(first));
    nodes[0].start_again(test_support::Data::Lost);
    let second = replica.wait_for_message("program started", 2, Duration::from_secs(30)).number("pid").unwrap();
    assert_ne!(u64::from(first), second);
    assert!(replica.leads());
    replica.term();
    assert_eq!(replica.wait_exit(SOON), 0);
}

fn hook(directory: &TempDir, name: &str) -> String {
    format!("sh -c 'echo {name} $REDLEADER_TOKEN $REDLEADER_LOCK >> {}'", directory.join("log").display())
}

fn log(directory: &TempDir) -> Vec<String> {
    let text = std::fs::read_to_string(directory.join("log")).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "needs redis"]
fn hooks_run_before_and_after_the_child_and_also_without_one() {
    let nodes = Servers::start(1);
    for (lock, has_child) in [("job-hooks", true), ("job-hooks-sidecar", false)] {
        let directory = TempDir::new();
        let child = format!(
            "echo child $REDLEADER_TOKEN $REDLEADER_LOCK >> {}; exec sleep 60",
            directory.join("log").display()
        );
        let (before, after) = (hook(&directory, "elected"), hook(&directory, "stepped-down"));
        let hooks = ["--on-elected", &before, "--on-stepped-down", &after, "--hook-timeout", "5s"];
        let options = options(&nodes, lock).args(hooks);
        let replica = if has_child { sh(options, &child) } else { options }.start();
        let token = replica.wait_elected(1, SOON).number("token").unwrap();
        let line = |what: &str| format!("{what} {token} {lock}");
        let mut expected = vec![line("elected")];
        if has_child {
            expected.push(line("child"));
        }
        wait_until("the hooks have run", SOON, || log(&directory) == expected);
        let keys = nodes.values(lock);
        assert!(keys[0].is_some());
        replica.term();
        assert_eq!(replica.wait_exit(SOON), 0);
        expected.push(line("stepped-down"));
        assert_eq!(log(&directory), expected, "{lock}");
        let ended = replica.logged("program ended");
        let stepped_down = &replica.logged("stepped down")[0];
        assert!(
            ended.iter().all(|line| line.read_boot_ms <= stepped_down.read_boot_ms),
            "the hook ends before the release"
        );
    }
}

#[test]
#[ignore = "needs redis"]
fn a_hook_that_fails_or_hangs_costs_the_leadership_before_a_child_starts() {
    with_timers(|timers| {
        let nodes = Servers::start(1);
        for (lock, command, timeout, reason) in [
            ("job-hook-fails", "false", "10s", "it failed"),
            ("job-hook-hangs", "sh -c 'trap \"\" TERM; sleep 60'", "200ms", "it took too long"),
        ] {
            let options = timers.replica(lock, "a", &nodes.urls());
            let options = options.args(["--on-elected", command, "--hook-timeout", timeout]);
            let replica = options.child(["sh", "-c", "exit 3"]).start();
            let line = replica.wait_for_message("stepped down", 1, SOON);
            assert_eq!(line.text("reason"), "hook-failed");
            assert_eq!(replica.wait_for_message("--on-elected failed: stepping down", 1, SOON).text("reason"), reason);
            assert!(
                replica.logged("program started").iter().all(|line| line.text("program") != "child"),
                "{lock}: a child started"
            );
            wait_until("the hook is gone", SOON, || children(replica.pid()).is_empty());
            // The replica waits before its next campaign, so that a healthy one can win.
            let second = replica.wait_elected(2, SOON);
            let first = &replica.logged("stepping down")[0];
            assert!(second.number("boot_ms").unwrap() - first.number("boot_ms").unwrap() >= 1000);
            replica.term();
            assert_eq!(replica.wait_exit(SOON), 0);
        }
    });
}

#[test]
#[ignore = "needs redis"]
fn the_hook_after_a_loss_is_killed_before_the_deadline() {
    let mut nodes = Servers::start(1);
    let directory = TempDir::new();
    let after = format!(
        "sh -c 'echo begun >> {0}; trap \"\" TERM; sleep 60; echo late >> {0}'",
        directory.join("log").display()
    );
    let settings = ["--ttl", "2s", "--grace", "600ms", "--node-timeout", "300ms", "--log-level", "debug"];
    let options = ReplicaOptions::new("job-late-hook", "a", &nodes.urls()).args(settings);
    let options = options.args(["--on-stepped-down", &after, "--hook-timeout", "30s"]);
    let replica = sh(options, "exec sleep 60").start();
    started(&replica);
    nodes[0].kill();
    let line = replica.wait_for_log("the end of the hook", SOON, |line| {
        line.message() == "program ended" && line.text("program") == "--on-stepped-down"
    });
    let token = replica.logged("elected")[0].number("token").unwrap();
    let deadline = test_support::witness::deadline_ms(&replica, token).unwrap();
    let left = deadline.saturating_sub(line.read_boot_ms);
    figure("hook after a loss", &format!("killed {left} ms before the deadline"));
    assert!(line.read_boot_ms <= deadline, "the hook outlived the deadline by {} ms", line.read_boot_ms - deadline);
    assert_eq!(log(&directory), ["begun"]);
    stays_true("the hook writes no more", Duration::from_millis(300), || log(&directory) == ["begun"]);
    replica.term();
    assert_eq!(replica.wait_exit(SOON), 0);
}

#[test]
#[ignore = "needs redis"]
fn the_hook_before_cmd_may_outlast_the_ttl_and_a_step_down_interrupts_it() {
    let nodes = Servers::start(1);
    let start = |lock, hook| sh(options(&nodes, lock).args(["--on-elected", hook]), "exit 3").start();
    let finishing = start("job-slow-hook", "sleep 2.1");
    let interrupted = start("job-interrupted-hook", "sleep 600");
    assert_eq!(finishing.wait_exit(SOON), 3);

    started(&interrupted);
    assert_eq!(interrupted.command(&["resign", "--for", "1ms"]).code, 0);
    assert_eq!(interrupted.wait_for_message("stepped down", 1, SOON).text("reason"), "resign");
    assert_eq!(interrupted.wait_for_message("program started", 2, SOON).text("program"), "--on-elected");
    interrupted.term();
    assert_eq!(interrupted.wait_exit(SOON), 0);
    for count in [1, 2] {
        assert_eq!(interrupted.wait_for_message("program ended", count, SOON).number("code"), Some(143));
    }
}

#[test]
#[ignore = "needs redis"]
fn a_hook_that_outlasts_its_default_timeout_gets_a_warning_with_the_flag() {
    const ELECTED: &str = "--on-elected failed: stepping down";
    let nodes = Servers::start(1);
    let with = |lock, args: &[&str]| options(&nodes, lock).args(args.iter().copied());
    let cases = [
        (sh(with("job-app-grace", &["--on-elected=sleep 5", "--app-grace=2s"]), "true"), ELECTED),
        (with("job-no-cmd", &["--on-elected=sleep 1"]), ELECTED),
        (sh(with("job-after", &["--on-stepped-down=sleep 1"]), "true"), "--on-stepped-down failed"),
    ];
    for (replica, message) in cases.map(|(options, message)| (options.start(), message)) {
        let warning = replica.wait_for_message(message, 1, SOON);
        assert_eq!(warning.text("reason"), "it took too long");
        assert!(warning.text("hint").contains("--hook-timeout"), "{warning:?}");
    }
}
