//! Text from a server or another user is escaped in every output. The servers are fakes, because real ones do not send
//! such text.

use std::process::Command;

use serde_json::json;

use test_support::{
    Answer, Fake, FakeKubernetes, Process, Responder, SLOW, Servers, binary, eventually, lease_path, run,
};

const DANGEROUS: [char; 8] = ['\u{1b}', '\u{7}', '\u{7f}', '\u{85}', '\u{9b}', '\u{2028}', '\u{202e}', '\u{2066}'];

fn untrusted_text() -> String {
    format!("theirs{}\nelected {}", String::from_iter(DANGEROUS), "long ".repeat(4000))
}

/// Asserts that the output contains the untrusted text in escaped and truncated form.
#[track_caller]
fn assert_escaped(output: &str) {
    assert!(output.contains("theirs") && !output.contains(DANGEROUS), "{output:?}");
    for line in output.lines() {
        assert!(!line.starts_with("elected") && line.matches("long").count() < 2000, "{line:?}");
        assert!(!line.starts_with('{') || serde_json::from_str::<serde_json::Value>(line).is_ok(), "{line:?}");
    }
}

/// Starts a replica, and returns its log once that contains the untrusted text.
fn log_of(mut command: Command, format: &str) -> String {
    command.args(["--ttl", "1s", "--listen", "off", "--control", "off", "--log-format", format]);
    let replica = Process::start("run", command);
    eventually("the untrusted text is logged", SLOW, || {
        let log: String = replica.stderr().iter().map(|line| format!("{}\n", line.text)).collect();
        log.contains("theirs").then_some(log)
    })
}

fn command_for_node(words: &[&str], node: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(words).env("REDLEADER_LOCK", "job").env("REDLEADER_REDIS", node);
    command.env("REDLEADER_CONNECT_TIMEOUT", "10s");
    command
}

#[test]
fn the_error_of_a_node_is_escaped_fake() {
    let node = Fake::start(|_| Answer::error(&format!("LOADING {}", untrusted_text().replace('\n', " "))));
    for format in ["text", "json"] {
        assert_escaped(&log_of(command_for_node(&["run"], &node.url()), format));
        let doctor = command_for_node(&["doctor", "--for", "0s", "--ttl", "200s", "--output", format], &node.url());
        assert_escaped(&run("doctor", doctor, SLOW).stdout);
    }
}

#[test]
fn a_foreign_response_at_the_control_address_is_escaped_fake() {
    let server = Responder::start(|request, client| {
        let report = json!({"lock": "job", "identity": "a", "reason": untrusted_text()}).to_string();
        let (status, body) = if request.starts_with("GET") { (200, report) } else { (409, untrusted_text()) };
        Responder::send(client, status, body.len(), &body);
    });
    let address = server.address.to_string();
    for words in [&["status"][..], &["status", "--output", "json"], &["drain"]] {
        let command = command_for_node(&[words, &["--control", &address]].concat(), "redis://127.0.0.1:1");
        let output = run("a command", command, SLOW);
        assert_escaped(&(output.stdout + &output.stderr));
    }
}

/// Returns the command for a replica in pod `a`.
fn in_pod(kubernetes: &FakeKubernetes, nodes: &Servers, flags: &[&str]) -> Command {
    kubernetes.add_pod("a");
    let mut command = Command::new(kubernetes.pod_shell("a"));
    command.args(["run", "--redis", &nodes.urls()[0], "--pod-name", "a", "--pod-namespace", "team-a"]).args(flags);
    command.env("POD_UID", kubernetes.pod("a")["metadata"]["uid"].as_str().unwrap());
    command.envs(["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"].into_iter().zip(kubernetes.host_and_port()));
    command
}

#[test]
#[ignore = "needs namespaces"]
fn the_annotation_of_a_lease_is_escaped_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let metadata = json!({"name": "web", "annotations": {"redleader.dev/lock": untrusted_text()}});
    kubernetes.put(&lease_path("web"), json!({"metadata": metadata}));
    assert_escaped(&log_of(in_pod(&kubernetes, &nodes, &["--lock", "job", "--kube-lease", "web"]), "text"));
}

#[test]
#[ignore = "needs namespaces"]
fn an_event_is_escaped_and_sent_with_a_token_that_an_editor_saved_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let lock = format!("theirs{}.", "\u{202e}".repeat(160));
    let mut command = in_pod(&kubernetes, &nodes, &["--lock", &lock, "--kube-events", "--ttl", "1s"]);
    command.args(["--listen", "off", "--control", "off"]);
    kubernetes.mount("a", "token", "\u{feff}first-t0ken.a\r\n".as_bytes());
    let _replica = Process::start("run", command);
    let event = eventually("an Event is published", SLOW, || kubernetes.events().pop());
    let note = event["note"].as_str().unwrap();
    assert_escaped(note);
    assert!(note.len() <= 1024, "{note}");
}
