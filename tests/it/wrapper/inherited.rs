//! The process state that the child inherits through the wrapper, and how both react to a terminal.

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::monitoring::log_readers::terminal::{CTRL_C, CTRL_Z, Terminal};
use test_support::witness::{Background, Witness, after_setup, exists, signal};
use test_support::{
    BRIEF, Process, ReplicaOptions, Servers, TempDir, binary, eventually, figure, quoted, stays_true, wait_until,
};

const SETTINGS: [&str; 4] = ["--ttl", "1s", "--node-timeout", "100ms"];

/// An interactive shell on its own terminal. Dropping it hangs up the terminal, like closing a window.
struct Shell {
    terminal: Terminal,
    process: Process,
}

impl Shell {
    fn start() -> Self {
        let terminal = Terminal::new();
        let script =
            format!("exec setsid --ctty bash --norc --noprofile -i <{0} >{0} 2>{0}", terminal.path().display());
        let mut command = Command::new("sh");
        command.args(["-c", &script]).env("PS1", "ready> ").env("HISTFILE", "/dev/null");
        let process = Process::start("bash", command);
        terminal.wait_shown("ready> ", 1, BRIEF);
        Self { terminal, process }
    }

    fn run(&self, line: &str) {
        self.terminal.type_in(&format!("{line}\n"));
    }
}

/// Returns the shell command line of a replica.
fn command_line(nodes: &Servers, lock: &str, child: &str) -> String {
    let program = quoted(binary());
    let settings = SETTINGS.join(" ");
    format!("{program} run --lock {lock} --redis {} --listen off {settings} {child}", nodes.urls()[0])
}

#[test]
#[ignore = "needs redis"]
fn a_child_under_nohup_outlives_its_terminal() {
    let (nodes, witness) = (Servers::start(1), Witness::new());
    let shell = Shell::start();
    let line = command_line(&nodes, "nohup", &format!("-- {}", witness.command()));
    shell.run(&format!("nohup {line} >/dev/null 2>&1 & echo \"pid is $!.\""));
    let written = witness.wait_written(0, BRIEF);
    let wrapper = eventually("the shell prints the process id", BRIEF, || {
        let shown = shell.terminal.shown();
        shown.rsplit_once("pid is ")?.1.split_once('.')?.0.parse::<u32>().ok()
    });
    let wrapper = Background(wrapper);
    let process = shell.process.pid();
    drop(shell.terminal);
    wait_until("the shell ends with its terminal", BRIEF, || !exists(process));
    // A closed terminal sends this signal. Both processes get it, whether or not they had it before.
    signal(wrapper.0, Signal::HUP);
    signal(written.pid, Signal::HUP);
    let before = witness.lines().len();
    wait_until("the job continues", BRIEF, || witness.lines().len() > before + 10);
    assert_eq!(witness.lines().last().map(|line| line.pid), Some(written.pid), "the job was restarted");
    signal(wrapper.0, Signal::TERM);
    wait_until("both exit after SIGTERM", BRIEF, || !exists(wrapper.0) && !exists(written.pid));
    assert_eq!(nodes.values("nohup"), [None]);
}

#[test]
#[ignore = "needs redis"]
fn a_child_inherits_signals_limits_umask_and_files_of_its_wrapper() {
    let (nodes, directory) = (Servers::start(1), TempDir::new());
    let setup = "trap '' HUP INT USR1 TSTP; umask 027; ulimit -Sn 200; ulimit -Sc 0; exec 7</dev/null; \
                 exec env --block-signal=USR2 \"$PROGRAM\" \"$@\"";
    let inventory = |name: &str| {
        let file = directory.join(name).display().to_string();
        format!("{{ grep -E '^Sig(Ign|Blk)' /proc/self/status; ulimit -a; umask; ls /proc/$$/fd; }} >{file}; exit 7")
    };
    let shell = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/fixtures/after-setup"));
    let mut direct = shell;
    direct.env("SETUP", setup).env("PROGRAM", "/bin/sh").args(["-c", &inventory("direct")]);
    assert_eq!(test_support::run("direct", direct, BRIEF).code, 7);
    let options = ReplicaOptions::new("inherited", "a", &nodes.urls()).args(SETTINGS);
    let replica = after_setup(options.child(["/bin/sh", "-c", &inventory("wrapped")]), setup).start();
    assert_eq!(replica.wait_exit(BRIEF), 7);
    let read = |name: &str| std::fs::read_to_string(directory.join(name)).unwrap();
    let (direct, wrapped) = (read("direct"), read("wrapped"));
    assert!(direct.contains("200") && direct.contains("0027"), "{direct}");
    assert_eq!(direct, wrapped);
}

/// Ctrl-Z, `fg` and Ctrl-C in a terminal.
#[test]
#[ignore = "needs redis"]
fn ctrl_z_releases_the_lock_and_returns_to_the_prompt() {
    let nodes = Servers::start(1);
    std::thread::scope(|scope| {
        for is_wrapped in [true, false] {
            let nodes = &nodes;
            scope.spawn(move || {
                let (shell, witness) = (Shell::start(), Witness::new());
                let lock = if is_wrapped { "suspended-job" } else { "suspended-sidecar" };
                let child = if is_wrapped { format!("-- {}", witness.command()) } else { String::new() };
                let is_held = || nodes.values(lock) != [None];
                shell.run(&command_line(nodes, lock, &child));
                wait_until("the replica leads", BRIEF, is_held);
                let _wrapper = Background::child_of(shell.process.pid());
                let first = is_wrapped.then(|| witness.wait_written(0, BRIEF));
                shell.terminal.type_in(CTRL_Z);
                shell.terminal.wait_shown("Stopped", 1, BRIEF);
                assert!(!is_held(), "the lock is free when the prompt is back");
                shell.run("echo prompt $((40 + 2))");
                shell.terminal.wait_shown("prompt 42", 1, BRIEF);
                assert!(first.as_ref().is_none_or(|line| !exists(line.pid)), "the job is gone");
                shell.run("fg");
                wait_until("the replica leads again", BRIEF, is_held);
                if let Some(first) = first {
                    witness.wait_written(first.token, BRIEF);
                }
                shell.terminal.type_in(CTRL_C);
                shell.run("echo code $?.");
                shell.terminal.wait_shown("code 0.", 1, BRIEF);
                assert!(!is_held());
            });
        }
    });
    figure("Ctrl-Z", "handed over, stopped, continued and ended, with and without a job");
}

#[test]
#[ignore = "needs redis"]
fn a_child_that_asks_for_a_password_gets_the_terminal() {
    let (nodes, shell) = (Servers::start(1), Shell::start());
    let child = "--on-exit restart -- sh -c 'stty -echo; echo asks $((1 + 1)); read word; stty echo; echo got $word; read more'";
    shell.run(&format!("{} &", command_line(&nodes, "password", child)));
    shell.terminal.wait_shown("program started", 1, BRIEF);
    let wrapper = Background::child_of(shell.process.pid());
    shell.terminal.wait_shown("the child waits for the terminal: stepping down", 1, BRIEF);
    // With a terminal, this signal means a resize and does not stop the wrapper.
    signal(wrapper.0, Signal::WINCH);
    for (turn, key, shown) in [(1, CTRL_Z, "Stopped"), (2, CTRL_C, "program=\"child\" code=130")] {
        shell.run("fg");
        shell.terminal.wait_shown("asks 2", turn, BRIEF);
        shell.run("secret");
        shell.terminal.wait_shown("got secret", turn, BRIEF);
        shell.terminal.type_in(key);
        shell.terminal.wait_shown(shown, 1, BRIEF);
        wait_until("the lock is released", BRIEF, || nodes.values("password") == [None]);
    }
    wait_until("the wrapper exits", BRIEF, || !exists(wrapper.0));
}

#[test]
#[ignore = "needs redis"]
fn hup_stops_a_standby_only_after_its_terminal_hung_up() {
    let (nodes, shell) = (Servers::start(1), Shell::start());
    nodes[0].cli(&["SET", "hangup", "foreign", "EX", "600"]);
    shell.run(&command_line(&nodes, "hangup", "-- sleep 600"));
    shell.terminal.wait_shown("holder changed", 1, BRIEF);
    let standby = Background::child_of(shell.process.pid());
    signal(standby.0, Signal::HUP);
    stays_true("the standby runs", Duration::from_secs(1), || exists(standby.0));
    drop(shell.terminal);
    wait_until("the standby exits", BRIEF, || !exists(standby.0));
}
