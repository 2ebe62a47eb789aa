//! A real gRPC application: etcd under the process wrapper, with its own client.
//!
//! Both replicas run the same single member on one data directory, as they would on a shared volume.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use test_support::{
    Port, Process, SOON, TempDir, cache, eventually, figure, let_time_pass, percentile, setting, wait_until,
};

use crate::nodes::start_nodes;
use crate::pod::{Pod, Template};
use crate::programs::installed;

const DRAIN_TIMEOUT: u64 = 10_000;
const ETCD: Template = Template { protocol: Some("tcp"), args: &["--stop-timeout", "10s"], ..Template::LONG_TTL };

#[test]
#[ignore = "needs etcd"]
fn no_put_fails_and_an_old_watch_resumes() {
    let nodes = start_nodes();
    let data = TempDir::new();
    let peer_port = Port::claim();
    let start = |identity| ETCD.start_around(ETCD.replica(identity, &nodes.urls()), |at| etcd(&data, &peer_port, at));
    let a = start("a");
    a.sidecar.wait_elected(1, SOON);
    let b = start("b");
    b.wait_for_holder(&a);
    let pods = [a, b];

    let writers = start_clients(&pods, "plain", &[]);
    let without_watch: Vec<_> = (0..6).map(|round| hand_over(&pods, round, &writers)).collect();
    let watchers = start_clients(&pods, "watched", &["watch"]);
    let after_a_minute = |round| {
        let_time_pass("the watches have been open for a minute", Duration::from_mins(1));
        hand_over(&pods, round, &watchers)
    };
    let with_watch: Vec<_> = (6..9).map(after_a_minute).collect();

    for client in writers.iter().chain(&watchers) {
        assert_eq!(reports(client, "failed"), [""; 0]);
    }
    for client in &watchers {
        let puts = reports(client, "put");
        let events = eventually("the watch reports the last put", SOON, || {
            Some(reports(client, "watched")).filter(|events| events.len() >= puts.len())
        });
        assert_eq!(events[..puts.len()], puts, "the watch sees each put once");
    }
    assert!(with_watch.iter().all(|pause| *pause < DRAIN_TIMEOUT as f64 / 2.0), "pauses of {with_watch:?} ms");
    let puts: usize = writers.iter().chain(&watchers).map(|client| reports(client, "put").len()).sum();
    let [plain, watched] = [&without_watch, &with_watch].map(|pauses| percentile(pauses, 50).unwrap());
    let text = format!(
        "0 of {puts} puts failed, and the watches saw each once; from the step-down to the election: p50 {plain:.0} ms \
         of {without_watch:?} without a watch, and {watched:.0} ms of {with_watch:?} with one"
    );
    figure("proxy, 9 handovers, etcd under the wrapper", &text);
}

/// Returns the command for the etcd that `scripts/e2e/setup` builds.
fn etcd(data: &TempDir, peer_port: &Port, address: &str) -> Vec<String> {
    let directory = setting("REDLEADER_KUBE").map_or_else(|| cache().join("kube/bin"), PathBuf::from);
    let peer = format!("http://{}", peer_port.address());
    vec![
        directory.join("etcd").display().to_string(),
        format!("--data-dir={}", data.join("etcd").display()),
        format!("--listen-client-urls=http://{address}"),
        format!("--advertise-client-urls=http://{address}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
        format!("--initial-cluster=default={peer}"),
        // Its log would mix with that of the wrapper.
        format!("--log-outputs={}", data.join("log").display()),
    ]
}

/// Starts one client on each pod's proxy port.
fn start_clients(pods: &[Pod; 2], key: &str, args: &[&str]) -> [Process; 2] {
    let clients = pods.each_ref().map(|pod| {
        let mut command = Command::new(installed("etcd-client/client"));
        command.args([format!("{key}-{}", pod.sidecar.identity()), pod.address()]).args(args);
        Process::start("etcd client", command)
    });
    wait_for_puts(&clients);
    clients
}

/// Hands over, and returns the milliseconds without a leader.
fn hand_over(pods: &[Pod; 2], round: usize, clients: &[Process; 2]) -> f64 {
    let leader = &pods[round % 2];
    let step_down = leader.resign();
    let elected = pods[1 - round % 2].sidecar.wait_elected(round.div_ceil(2) + 1, SOON);
    leader.command(&["drain", "--undo"]);
    wait_for_puts(clients);
    (elected.at() - step_down.at()) as f64
}

fn wait_for_puts(clients: &[Process; 2]) {
    for client in clients {
        let earlier = reports(client, "put").len();
        wait_until("the client goes on", 3 * SOON, || reports(client, "put").len() > earlier + 10);
    }
}

/// Returns the rest of each of a client's lines that begin with this word.
fn reports(client: &Process, word: &str) -> Vec<String> {
    client.stdout().iter().filter_map(|line| Some(line.text.strip_prefix(word)?.to_owned())).collect()
}
