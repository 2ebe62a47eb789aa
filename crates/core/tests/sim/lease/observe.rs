//! The answers that `status` and `wait` get from a Lease.

use std::time::Duration;

use redleader_core::cas::{Action, Call, CasBackend, Entry, Response, Stored};
use redleader_core::moment::Moment;
use redleader_core::name::Owner;
use redleader_core::reply::Verdict::{self, Free, Seen};
use redleader_core::reply::{NodeRequest, Operation, Outcome, Reply};
use redleader_core::timing::{Timing, TimingConfig};

use super::SECOND;

const HOUR: u64 = 3_600 * SECOND;

#[test]
fn an_observer_never_reports_a_held_lease_as_free() {
    const NOW: u64 = 1_700_000_000 * SECOND;
    let entry = |holder: &str, renewed_us| Entry {
        holder: Some(Owner::found(holder)),
        duration: Duration::from_secs(15),
        token: 1,
        renewed_us,
    };
    // Each case lists the seconds left at the first observation, 10 s later and 20 s later.
    for (entry, expected) in [
        (entry("go", NOW - 2 * SECOND), [(Seen, 13), (Seen, 3), (Seen, 0)]),
        (entry("go", NOW - HOUR), [(Seen, 0); 3]),
        (entry("go", NOW + HOUR), [(Seen, 0); 3]),
        (entry("go", NOW + 10 * SECOND), [(Seen, 5), (Seen, 5), (Seen, 0)]),
        (entry("c1:", NOW), [(Seen, 15), (Seen, 5), (Free, 0)]),
        (entry("redleader-quarantine", NOW - 2 * SECOND), [(Free, 13), (Free, 3), (Free, 0)]),
        (Entry { holder: None, ..entry("go", NOW) }, [(Free, 0); 3]),
    ] {
        let mut observe = observer(NOW);
        assert_eq!([0, 10, 20].map(|at| observe(at, &entry)), expected, "{entry:?}");
    }
    let mut observe = observer(NOW);
    assert_eq!(observe(0, &entry("go", NOW + HOUR)), (Seen, 0));
    assert_eq!(observe(2, &entry("go", NOW + HOUR + SECOND)), (Seen, 15), "a renewal is a sign of life");
}

/// Returns a function that observes an entry after some seconds, and returns the verdict and the seconds left.
fn observer(epoch: u64) -> impl FnMut(u64, &Entry) -> (Verdict, u64) {
    let timing = Timing::new(&TimingConfig::with_ttl(Duration::from_secs(15)).for_lease()).unwrap();
    let mut backend = CasBackend::new(&timing);
    move |seconds, entry| {
        let (now, what) =
            (Moment::from_micros(seconds * SECOND), Operation::Observe { quarantine: timing.quarantine() });
        backend.ask(now, NodeRequest { attempt: 0, round: seconds, what }, now + timing.round_timeout());
        let Some(Action::Call(id, Call::Read)) = backend.poll_action() else { panic!("no read") };
        let stored = Stored { object: "1".into(), is_restored: false, version: "1".into(), entry: entry.clone() };
        backend.handle_response(now, id, Ok((Response::Found(stored), epoch + seconds * SECOND)));
        match backend.poll_action() {
            Some(Action::Reply(Reply { outcome: Outcome::Answer(it), .. })) => (it.verdict, it.left.unwrap().as_secs()),
            other => panic!("no answer: {other:?}"),
        }
    }
}
