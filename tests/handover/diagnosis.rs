//! What the commands and the status page say about an app that fails.

use std::process::Command;
use std::time::Duration;

use test_support::{Output, SOON, Servers, binary, eventually, run, wait_until};

use crate::pod::Pod;

/// Joins the lines that a command has wrapped.
pub fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

pub fn status_page(pod: &Pod) -> String {
    pod.sidecar.connect().unwrap().request("GET", "/", "Accept: text/html\r\n").unwrap().body
}

/// Runs `resign` as a user does, so that it waits for the successor.
pub fn resign_and_wait(pod: &Pod, args: &[&str]) -> Output {
    let mut command = Command::new(binary());
    command.args(["resign", "--control", &pod.sidecar.control()]).args(args);
    run("resign", command, Duration::from_mins(2))
}

/// Waits until a command on another host exits with `code`, and prints all the phrases.
#[track_caller]
pub fn wait_for_output(pod: &Pod, nodes: &Servers, tool: &[&str], code: i32, phrases: &[&str]) -> String {
    eventually(&format!("{tool:?} exits with {code}, and prints {phrases:?}"), SOON, || {
        let output = pod.inspect(tool, nodes);
        let text = unwrapped(&output.stdout);
        println!("{tool:?}: {}: {text}", output.code);
        (output.code == code && phrases.iter().all(|phrase| text.contains(phrase))).then_some(text)
    })
}

/// Waits until `replicas`, `doctor` and the pod's status page have each shown all the phrases.
#[track_caller]
pub fn assert_every_tool_names(pod: &Pod, nodes: &Servers, phrases: &[&str]) {
    wait_for_output(pod, nodes, &["replicas"], 0, phrases);
    let report = wait_for_output(pod, nodes, &["doctor", "--for", "0s"], 1, phrases);
    assert!(!report.contains("peer ports"), "the advice is for another cause: {report}");
    wait_until(&format!("the status page shows {phrases:?}"), SOON, || {
        let page = status_page(pod);
        phrases.iter().all(|phrase| page.contains(phrase))
    });
}
