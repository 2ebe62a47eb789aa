//! The chart's start script of a Redis node, with its paths and port moved. The cluster cases run it unchanged.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use test_support::{Port, Process, SERVER_LOCALE, SOON, TempDir, wait_until};

const SCRIPT: &str = include_str!("../../../charts/redleader/files/start-redis.sh");
const PROGRAMS: [&str; 6] = ["redis-server", "redis-cli", "redis-check-aof", "sh", "sleep", "rm"];

struct Node {
    process: Process,
    port: Port,
    directory: TempDir,
}

impl Node {
    /// Starts the script with the password `first`, in an image that lacks one program, and with this manifest.
    fn start(missing: &str, manifest: Option<&str>) -> Self {
        let directory = TempDir::new();
        let root = directory.path().display().to_string();
        let path = test_support::setting("PATH").unwrap();
        for program in PROGRAMS.into_iter().filter(|program| *program != missing) {
            let logged = format!("#!/bin/sh\necho \"$*\" >>{root}/arguments\nPATH='{path}' exec {program} \"$@\"\n");
            fs::set_permissions(directory.write(program, &logged), fs::Permissions::from_mode(0o755)).unwrap();
        }
        directory.write("password", "first");
        if let Some(manifest) = manifest {
            fs::create_dir(directory.join("appendonlydir")).unwrap();
            directory.write("appendonlydir/appendonly.aof.manifest", manifest);
        }

        let port = Port::claim();
        let script = SCRIPT
            .replace("6379", &port.number().to_string())
            .replace("/data", &root)
            .replace("/etc/redleader-password", &root)
            .replace("bind * -::*", "bind 127.0.0.1")
            .replace("sleep 2", "sleep 0.2");
        let mut command = Command::new("/bin/sh");
        command.arg(directory.write("start", &format!("PATH={root}\n{script}"))).env("PASSWORD", "first");
        command.envs([("server", "redis-server"), ("secret", "nodes"), ("repairs_data", "true")]).envs(SERVER_LOCALE);

        let node = Self { process: Process::start("start-redis.sh", command), port, directory };
        node.wait_until_accepted("first");
        node
    }

    fn ask(&self, password: &str, words: &str) -> String {
        let mut command = Command::new("redis-cli");
        command.args(["-p", &self.port.number().to_string()]).args(words.split(' ')).env("REDISCLI_AUTH", password);
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    }

    fn accepts(&self, password: &str) -> bool {
        self.ask(password, "PING") == "PONG\n"
    }

    fn wait_until_accepted(&self, password: &str) {
        wait_until("the password is accepted", SOON, || self.accepts(password));
    }

    /// Replaces the file atomically, as the kubelet does.
    fn change_secret(&self, content: &str) {
        fs::rename(self.directory.write("next", content), self.directory.join("password")).unwrap();
    }

    fn log(&self) -> String {
        self.process.stdout().into_iter().chain(self.process.stderr()).map(|line| line.text + "\n").collect()
    }
}

#[test]
#[ignore = "needs redis"]
fn a_bundled_node_accepts_its_starting_password_and_the_last_three() {
    let node = Node::start("", None);
    let passwords = ["hidden-1", "hidden-$(x)*%s", ">hidden;#", "hidden-4"];
    for password in passwords {
        node.change_secret(&format!("\u{feff}{password}\r\n"));
        node.wait_until_accepted(password);
    }

    assert_eq!(passwords.map(|password| node.accepts(password)), [false, true, true, true]);
    assert!(node.ask("first", "INFO server").contains(&format!("process_id:{}\r", node.process.pid())));
    let visible = node.log() + &fs::read_to_string(node.directory.join("arguments")).unwrap();
    assert!(!visible.contains("hidden") && !visible.contains("first"), "{visible}");
}

#[test]
#[ignore = "needs redis"]
fn a_bundled_node_ignores_an_invalid_secret_and_retries_a_failed_change() {
    let node = Node::start("", None);
    for (earlier, content) in ["", "hidden nopass", "hidden\nSHUTDOWN", "hidden\""].into_iter().enumerate() {
        node.change_secret(content);
        wait_until("the error is logged", SOON, || node.log().matches("one line of ASCII").count() == earlier + 1);
        assert!(node.accepts("first") && !node.accepts("hidden"), "{content}");
    }

    node.ask("first", "ACL SETUSER default >admin <first");
    node.change_secret("hidden");
    wait_until("the failure is logged", SOON, || node.log().contains("retrying"));
    node.ask("admin", "ACL SETUSER default >first");
    node.wait_until_accepted("hidden");
    assert!(!node.log().contains("hidden"), "{}", node.log());
}

#[test]
#[ignore = "needs redis"]
fn a_bundled_node_starts_without_sleep_or_a_client() {
    for missing in ["redis-cli", "sleep"] {
        let node = Node::start(missing, None);
        wait_until("the limit is logged", SOON, || node.log().contains("the image lacks"));
    }
}

#[test]
#[ignore = "needs redis"]
fn a_bundled_node_starts_with_an_empty_or_zeroed_manifest() {
    for length in [0, 1, 88, 4096] {
        let node = Node::start("", Some(&"\0".repeat(length)));
        wait_until("the loss is logged", SOON, || node.log().contains("starting without data"));
    }
}

#[test]
#[ignore = "needs redis"]
fn a_bundled_node_keeps_its_append_only_file_quick_to_load() {
    let answer = Node::start("", None).ask("first", "CONFIG GET auto-aof-rewrite-min-size");
    assert_eq!(answer.lines().last(), Some("8388608"));
}
