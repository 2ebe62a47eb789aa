//! `install` and `completions`, which contact no node, and commands in a container.

use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use test_support::root_files::copy_libraries;
use test_support::{BRIEF, Process, Servers, TempDir, binary, eventually, run};

#[test]
fn install_copies_the_binary_and_replaces_an_older_one() {
    use std::os::unix::fs::PermissionsExt as _;
    let directory = TempDir::new();
    let redleader = |program: &std::path::Path, args: &[&str]| {
        let mut command = Command::new(program);
        command.args(args).env_clear();
        run("redleader", command, BRIEF)
    };
    let target = directory.join("redleader");
    std::fs::write(&target, "an older one").unwrap();
    let result = redleader(&binary(), &["install", directory.path().to_str().unwrap()]);
    assert_eq!((result.code, result.stdout), (0, format!("installed {}\n", target.display())));
    assert_eq!(std::fs::metadata(&target).unwrap().permissions().mode() & 0o7777, 0o755);
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1, "no other file is left");
    assert!(std::fs::read(&target).unwrap() == std::fs::read(binary()).unwrap(), "the copy differs");
    // The copy can replace itself while it runs.
    let result = redleader(&target, &["install", directory.path().to_str().unwrap()]);
    assert_eq!(result.code, 0, "{}", result.stderr);
    let result = redleader(&target, &["--version"]);
    assert_eq!((result.code, result.stdout), (0, format!("redleader {}\n", env!("CARGO_PKG_VERSION"))));
    let result = redleader(&binary(), &["install", "/no/such/directory"]);
    assert_eq!(result.code, 64);
    assert!(result.stderr.contains("cannot install into /no/such/directory"), "{}", result.stderr);
}

#[test]
fn completions_work_in_bash_and_the_manual_has_every_command() {
    let print = |what: &str| {
        let mut command = Command::new(binary());
        command.args(["completions", what]);
        run("completions", command, BRIEF)
    };
    let directory = TempDir::new();
    let script = directory.write("redleader.bash", &print("bash").stdout);
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!(". {} && complete -p redleader", script.display())]);
    let result = run("bash", shell, BRIEF);
    assert_eq!(result.code, 0, "{}", result.stderr);
    assert!(result.stdout.contains("_redleader"), "{}", result.stdout);
    for (shell, word) in [("zsh", "#compdef redleader"), ("fish", "complete -c redleader")] {
        let result = print(shell);
        assert!(result.code == 0 && result.stdout.contains(word), "{shell}: {}", result.stderr);
    }
    let page = print("man");
    let text = page.stdout.replace('\\', "");
    assert_eq!(page.code, 0);
    for word in ["RUN", "STATUS", "DOCTOR", "WAIT", "RESIGN", "DRAIN", "INSTALL", "COMPLETIONS", "DEMO"] {
        assert!(text.contains(&format!(".SH {word}")), "{word}");
    }
    for word in ["--lock", "--redis", "--ttl", "--next", "--watch", "REDLEADER_LOCK"] {
        assert!(text.contains(word), "{word} in the manual");
    }
    assert_eq!(print("csh").code, 64);
}

#[test]
fn the_demo_reports_the_last_line_of_a_fake_server_that_exits() {
    let directory = TempDir::new();
    // `cat -` echoes the settings that it is given, and exits.
    std::os::unix::fs::symlink("/bin/cat", directory.join("redis-server")).unwrap();
    let result = Command::new(binary()).arg("demo").env("PATH", directory.path()).output().unwrap();
    let text = String::from_utf8_lossy(&result.stdout);
    assert!(text.contains("exited unexpectedly; its last output: daemonize no"), "{result:?}");
}

/// An empty image: the binary, its libraries if it is not static, and /proc. There is no shell and no cp.
#[test]
#[ignore = "needs root"]
fn install_works_in_an_empty_image_as_root() {
    let root = TempDir::new();
    for directory in ["proc", "out"] {
        std::fs::create_dir(root.join(directory)).unwrap();
    }
    std::fs::copy(binary(), root.join("redleader")).unwrap();
    copy_libraries(&binary(), root.path());
    let mut inside = Command::new("unshare");
    let script = "mount --bind /proc \"$1/proc\" && chroot \"$1\" /redleader install /out && \
                  exec chroot \"$1\" /out/redleader --version";
    inside.args(["--mount", "sh", "-c", script, "sh"]).arg(root.path());
    let result = run("unshare", inside, BRIEF);
    let version = format!("installed /out/redleader\nredleader {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!((result.code, result.stdout), (0, version), "{}", result.stderr);
}

#[test]
#[ignore = "needs root"]
fn a_signal_ends_a_command_that_is_process_1_as_root() {
    let nodes = Servers::start(1);
    for (words, signal, code) in
        [("wait --timeout 5m", Signal::TERM, 143), ("status --watch --control off", Signal::INT, 130)]
    {
        let mut command = Command::new("unshare");
        command.args(["--pid", "--fork", "--kill-child"]).arg(binary()).args(words.split(' '));
        command.args(["--lock", "job", "--redis", &nodes.urls()[0]]);
        let outer = Process::start(words, command);
        eventually("the command prints a line", BRIEF, || outer.stdout().pop().or_else(|| outer.stderr().pop()));
        let inner = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", outer.pid())).unwrap();
        kill_process(Pid::from_raw(inner.trim().parse().unwrap()).unwrap(), signal).unwrap();
        assert_eq!(outer.wait_exit(BRIEF), code, "{words}");
    }
}
