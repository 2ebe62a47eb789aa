//! Two clients of tests/programs/apps/streaming.go that keep their connections, and the check of their answers.

use std::process::Command;
use std::sync::Once;
use std::time::Duration;

use super::servers::build_go;
use crate::cluster::{Cluster, image};
use crate::release::LONG;
use test_support::{Line, Process, Report, boot_ms, wait_until};

pub const IMAGE: &str = "localhost/streaming:1";

/// Builds the clients, and imports the server's image, on first use.
pub fn build(cluster: &Cluster) {
    static BUILT: Once = Once::new();
    BUILT.call_once(|| {
        let root = cluster.root().join("streaming-image");
        build_go("streaming.go", &root.join("server"));
        image(IMAGE, &root, "/server");

        for client in ["default_client", "stream_client"] {
            build_go(&format!("{client}.go"), &cluster.root().join(client));
        }
    });
}

/// One response or event.
struct Answer {
    pod: String,
    /// The time at which the app wrote it. All pods share the host's clock.
    micros: u64,
}

impl Answer {
    fn parse(line: &Line) -> Self {
        let (pod, micros) = line.text.split_once(' ').unwrap_or_else(|| panic!("not an answer: {}", line.text));
        Self { pod: pod.to_owned(), micros: micros.parse().expect("a time") }
    }
}

/// Go's default client, and a client of server-sent events that reconnects.
pub struct Followers {
    requests: Process,
    stream: Process,
}

impl Followers {
    pub fn start(cluster: &Cluster, address: &str) -> Self {
        let start = |client: &str, path: &str| {
            let mut command = Command::new(cluster.root().join(client));
            command.arg(format!("http://{address}{path}")).env("NO_PROXY", "*");
            Process::start(client, command)
        };
        Self { requests: start("default_client", "/"), stream: start("stream_client", "/events") }
    }

    /// Waits until both clients get a new answer from this pod.
    #[track_caller]
    pub fn wait_for(&self, pod: &str) {
        wait_for_answer(&self.requests, pod);
        wait_for_answer(&self.stream, pod);
    }

    /// Returns each client's longest time without an answer since this boot clock time.
    pub fn gaps_since(&self, began: u64) -> [Duration; 2] {
        [&self.requests, &self.stream].map(|client| {
            let lines = client.stdout();
            let pairs = lines.windows(2).filter(|pair| pair[1].boot_ms > began);
            Duration::from_millis(pairs.map(|pair| pair[1].boot_ms - pair[0].boot_ms).max().expect("two answers"))
        })
    }
}

#[track_caller]
fn wait_for_answer(client: &Process, pod: &str) {
    let now = boot_ms();
    let is_awaited = |line: Line| line.boot_ms > now && Answer::parse(&line).pod == pod;
    wait_until(&format!("the client follows {pod}"), LONG, || client.stdout().pop().is_some_and(is_awaited));
}

/// Stops the clients, and returns the pods in the order in which they answered any of them, without repeats.
pub fn finish<const N: usize>(followers: [Followers; N]) -> Vec<String> {
    let lines = followers.into_iter().flat_map(|of| [of.requests, of.stream]).flat_map(|client| client.stdout());
    let mut answers = Vec::from_iter(lines.map(|line| Answer::parse(&line)));
    answers.sort_by_key(|answer| answer.micros);

    let mut pods = Vec::from_iter(answers.into_iter().map(|answer| answer.pod));
    pods.dedup();
    pods
}

/// Returns true if the pods answered in the order of their leaderships. Two apps that answer at once take turns.
pub fn follow_the_leaders(pods: &[String], report: &Report) -> bool {
    let mut leaders = report.terms.iter().map(|term| &term.who);
    pods.iter().all(|pod| leaders.any(|leader| leader == pod))
}
