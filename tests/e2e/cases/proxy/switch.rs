//! Turns the proxy on and off under load, and compares the cost with rollouts without it.

use std::time::Duration;

use super::handovers::{DELETE, Event, PORT, PROXY, RESIGN, ROLLBACK, ROLLOUT, under_load, upgrade};
use super::servers::Server;
use crate::cluster::Cluster;
use crate::load::{CALLERS, INTERVAL};
use crate::release::ONE_NODE;
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::{Scale, scale};

const ON: Event = ("upgrade that turns the proxy on", |release, _| upgrade(release, PROXY));
const OFF: Event = ("upgrade that turns the proxy off", |release, _| upgrade(release, "proxy.enabled=false"));
const BACK_ON: Event = ("rollback that turns the proxy on", ROLLBACK.1);
const BACK_OFF: Event = ("rollback that turns the proxy off", ROLLBACK.1);

/// The period of the readiness probe, by which two handovers without the proxy can differ.
const PROBE_PERIOD: Duration = Duration::from_secs(1);

pub fn on_and_off(cluster: &Cluster) {
    let mut release = Server::Go.release(cluster, "proxy-switch", &[PORT, ONE_NODE]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    release.install();
    let mut measure = |event: &Event| {
        let tally = under_load(&mut release, event);
        figure(&format!("proxy-switch x {}", event.0), &tally.to_string());
        tally
    };
    // Control: without the proxy, kept connections stay with the former leader, and the check must detect that.
    let control = measure(&RESIGN);
    assert!(control.overlapping > 0 && control.failed() > 0, "{control}");

    let (rounds, switches): (usize, &[Event]) = match scale() {
        Scale::Ci => (1, &[ON, OFF]),
        Scale::Soak => (3, &[ON, OFF, BACK_ON, BACK_OFF]),
    };
    let mut failed = vec![Vec::new(); 1 + switches.len()];
    for _ in 0..rounds {
        if scale() == Scale::Soak {
            measure(&DELETE);
        }
        for (counts, event) in failed.iter_mut().zip([ROLLOUT].iter().chain(switches)) {
            counts.push(measure(event).failed());
        }
    }
    release.uninstall();
    witness.finish().assert_clean("turning the proxy on and off, by the logs");

    // Any rollout has up to three handovers, because an old pod may take over. A Service whose target port does not
    // suit all pods fails for the whole rollout, which exceeds this bound several times.
    let margin = CALLERS * usize::try_from(PROBE_PERIOD.as_millis() / INTERVAL.as_millis()).expect("a small number");
    failed.iter_mut().for_each(|counts| counts.sort_unstable());
    for (counts, (event, _)) in failed[1..].iter().zip(switches) {
        let is_comparable = counts[rounds / 2] <= 3 * (failed[0][rounds / 2] + margin);
        assert!(is_comparable, "{event}: {counts:?} failed, and {:?} in a rollout without the proxy", failed[0]);
    }
}
