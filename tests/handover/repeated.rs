//! Many handovers under load from all clients.

use std::sync::Arc;

use test_support::{LogLine, SOON, eventually, figure, percentile, scale};

use crate::callers::Load;
use crate::journal::{Journal, wall_of};
use crate::pod::{GO, NODE_JS, Pod, Template};
use crate::service::Service;

#[test]
#[ignore = "needs curl, go, node, python"]
fn no_request_to_a_go_app_fails_repeats_or_overlaps() {
    hand_over_repeatedly("Go", GO);
}

#[test]
#[ignore = "needs curl, go, node, python"]
fn no_request_to_a_node_js_app_fails_repeats_or_overlaps() {
    hand_over_repeatedly("Node.js", NODE_JS);
}

/// Replaces the leader's pod in every tenth handover, and resigns in the others.
fn hand_over_repeatedly(language: &str, app: &'static str) {
    let (count, template) = (scale().pick(20, 1000), Template { app, ttl: 4000, ..Template::DEFAULT });
    let (nodes, pair) = template.pair();
    let mut pods: Vec<_> = pair.into_iter().chain([template.start("c", &nodes.urls())]).map(Arc::new).collect();
    let service = Service::start(pods.iter().map(Arc::as_ref));
    let load = Load::start(&["client.go", "client.py", "client.mjs", "client.sh"], &service.address(), 20);
    std::thread::scope(|scope| {
        let (mut leader, mut token) = wait_for_successor(&pods, 0);
        for round in 1..=count {
            let former = leader;
            if round % 10 == 1 {
                let replacement = template.start(&format!("pod-{round}"), &nodes.urls());
                replacement.wait_for_holder(&former);
                service.add(&replacement);
                pods.push(Arc::new(replacement));
                // The next handovers do not wait for the 5 s of the hooks.
                scope.spawn(move || former.delete());
                (leader, token) = wait_for_successor(&pods, token);
            } else {
                // Repeating a plain `resign` would trigger its backoff.
                former.resign();
                (leader, token) = wait_for_successor(&pods, token);
                former.command(&["drain", "--undo"]);
            }
        }
    });
    let outcomes = load.finish();
    let journal = Journal::check_no_overlap(pods.iter().map(Arc::as_ref));
    let failed: Vec<_> = outcomes.iter().filter(|outcome| !outcome.is_ok()).collect();
    assert!(failed.is_empty(), "{} of {} requests failed: {failed:#?}", failed.len(), outcomes.len());
    let pauses = pauses(&pods, &journal);
    assert!(pauses.len() >= count, "only {} handovers had requests on both sides", pauses.len());
    let [p50, p99, max] = [50, 99, 100].map(|p| percentile(&pauses, p).unwrap());
    let resumption = percentile(&resumptions(&pods, &journal), 50).unwrap();
    let text = format!(
        "0 of {} requests failed, were duplicated or overlapped; pause after the last request in flight: \
         p50 {p50:.0} ms, p99 {p99:.0} ms, at most {max:.0} ms; from the election to the first request: \
         p50 {resumption:.0} ms",
        outcomes.len()
    );
    figure(&format!("proxy, {count} handovers, {language} app"), &text);
}

/// Waits until an app has served a request with a larger token, and returns its pod and that token.
fn wait_for_successor(pods: &[Arc<Pod>], token: u64) -> (Arc<Pod>, u64) {
    eventually("the next leader serves", SOON, || {
        pods.iter().filter(|pod| pod.sidecar.is_running()).find_map(|pod| {
            let last = pod.app().stdout().pop()?;
            let next = last.text.split(' ').nth(2)?.parse().ok().filter(|next| *next > token)?;
            Some((Arc::clone(pod), next))
        })
    })
}

/// Returns the milliseconds from each step-down, or from the end of its last request in flight, to the start of the
/// successor's first request.
fn pauses(pods: &[Arc<Pod>], journal: &Journal) -> Vec<f64> {
    let pause = |line: LogLine| {
        let token = line.number("token")?;
        let drained = journal.0.iter().filter(|it| it.token == token).map(|it| it.end).max()?;
        let resumed = journal.0.iter().find(|it| it.token > token)?.start;
        Some(resumed.saturating_sub(drained.max(wall_of(line.at() - 1))) as f64 / 1000.0)
    };
    pods.iter().flat_map(|pod| pod.sidecar.logged("stepping down")).filter_map(pause).collect()
}

/// Returns the milliseconds from each election to the start of the new leader's first request.
fn resumptions(pods: &[Arc<Pod>], journal: &Journal) -> Vec<f64> {
    let delay = |line: LogLine| {
        let first = journal.0.iter().find(|it| Some(it.token) == line.number("token"))?;
        Some(first.start.saturating_sub(wall_of(line.at() - 1)) as f64 / 1000.0)
    };
    pods.iter().flat_map(|pod| pod.sidecar.logged("elected")).filter_map(delay).collect()
}
