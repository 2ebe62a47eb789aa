//! The steps of docs/guides/migration.md, from the real go-redsync to the sidecar and `whileLeading`.

use std::time::Duration;

use super::long_tasks::{Pod, Span, assert_exclusive, lock};
use super::{Project, TIMEOUT};
use test_support::{Peer, Servers, boot_ms, figure, let_time_pass, redleader, wait_until};

const QUARANTINE: Duration = Duration::from_millis(8800);
/// The longest time without a task: a new sidecar's quarantine, and its next lock check after an unlock.
const MAX_GAP_MS: u64 = 8800 + 4800;

fn spans_of(peer: &Peer) -> Vec<Span> {
    let times = |kind| Vec::from_iter(peer.events_of(kind).iter().map(|event| event["boot_ms"].as_u64().unwrap()));
    let began = times("locked");
    let ended = times("unlocked");
    began.into_iter().enumerate().map(|(at, began)| Span { began, ended: ended.get(at).copied() }).collect()
}

pub fn follow_the_guide(project: &Project) {
    let nodes = Servers::start(3);
    let lock = lock(&nodes);
    let old = [(); 3].map(|()| Peer::start("tasks", &lock, &nodes.addresses(), &["-hold", "10s", "-extend", "1s"]));
    let mut new: Vec<Pod> = Vec::new();

    let spans = |new: &[Pod]| Vec::from_iter(old.iter().flat_map(spans_of).chain(new.iter().flat_map(Pod::spans)));
    let wait_for_next_task = |new: &[Pod]| {
        let since = boot_ms();
        wait_until("another task begins", TIMEOUT, || spans(new).iter().any(|span| span.began > since));
    };
    wait_until("the old replicas work", TIMEOUT, || !spans(&new).is_empty());

    // Steps 1 and 2. The default user has every ACL permission.
    let doctor = redleader(&["doctor", "--lock", &lock, "--redis", &nodes.urls().join(","), "--control", "off"], &[]);
    assert!(!doctor.stdout.contains("FAIL"), "{doctor:?}");

    // Steps 3 to 5. An old replica finishes its task before it exits.
    for (number, peer) in old.iter().enumerate() {
        peer.finish();
        assert_eq!(peer.wait_exit(TIMEOUT), 0);
        new.push(Pod::start(project, &nodes, &format!("new-{number}"), &["--quarantine", "8800ms"]));
        wait_for_next_task(&new);
    }

    // Step 6.
    let_time_pass("the last quarantine", QUARANTINE);
    wait_for_next_task(&new);

    let gaps = assert_exclusive(spans(&new));
    figure("gaps between tasks of 10 s in a migration from go-redsync", &format!("{gaps:?} ms"));
    assert!(gaps.iter().all(|gap| *gap <= MAX_GAP_MS), "{gaps:?}");

    // The guide announces the quarantine of the new lock, and nothing else is worth a warning.
    for line in new.iter().flat_map(|pod| pod.sidecar.log()).filter(|line| line.text("level") == "WARN") {
        assert_eq!(line.message(), "node in quarantine", "{line:?}");
    }
}
