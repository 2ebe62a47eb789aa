//! Single pods and their injected twins, side by side through the same events. The guide states the conclusion.

mod events;
mod table;

use std::time::Duration;

use self::events::{EVENTS, Event, Trial};
use self::table::{Outcome, Table};
use super::subject::{Storage, Subject, in_parallel};
use crate::cases::proxy::servers::post;
use crate::cluster::{Cluster, HOST};
use crate::release::Release;
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::{Flavour, Server, ServerOptions};

const RUNS: usize = 3;
/// Requests a second.
const RATE: u64 = 10;
/// The time after which a caller gives up.
const TIMEOUT: Duration = Duration::from_secs(30);
const START_MS: u32 = 10_000;
const PASSWORD: &str = "twins";

/// The lock of an install.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lock {
    /// The single pod has none.
    None,
    Lease,
    Redis,
}

/// The namespace, the heading, the storage and the lock of each column.
const COLUMNS: [(&str, &str, Storage, Lock); 6] = [
    ("twins-single", "No claim: single pod", Storage::NoClaim, Lock::None),
    ("twins-lease", "Lease", Storage::NoClaim, Lock::Lease),
    ("twins-redis", "Redis nodes", Storage::NoClaim, Lock::Redis),
    ("twins-claim-single", "ReadWriteOnce claim: single pod", Storage::Claim, Lock::None),
    ("twins-claim-lease", "Lease", Storage::Claim, Lock::Lease),
    ("twins-claim-redis", "Redis nodes", Storage::Claim, Lock::Redis),
];
/// The columns of each single pod and of its twin on Redis nodes.
const PAIRS: [(usize, usize); 2] = [(0, 2), (3, 5)];

pub fn compare(cluster: &Cluster) {
    let options = ServerOptions::new().password(PASSWORD).args(["--bind", "127.0.0.1", HOST]);
    let nodes = [(); 3].map(|()| Server::start(Flavour::Redis70, options.clone()));
    let urls = nodes.each_ref().map(|node| format!("redis://{HOST}:{}", node.port())).join(",");
    let releases = COLUMNS.map(|(name, ..)| Release::new(cluster, name, &[]));
    let witnesses = releases.iter().map(|release| Witness::start(cluster, &release.name, "app")).collect();
    let subjects: Vec<Subject<'_>> = releases
        .iter()
        .zip(COLUMNS)
        .map(|(release, (_, _, storage, lock))| Subject::new(release, storage, flags(storage, lock, &urls), START_MS))
        .collect();
    let mut trial = Trial { cluster, subjects: &subjects, witnesses, revision: 1 };
    in_parallel(&subjects, |subject| {
        subject.shell.run(&format!("kubectl create secret generic nodes --from-literal=password={PASSWORD}"));
        subject.apply(trial.revision);
        subject.settle(trial.revision);
    });

    let mut table = Table::new(EVENTS.map(|event| event.name), COLUMNS.map(|(_, heading, ..)| heading));
    for run in 1..=RUNS {
        for (row, event) in EVENTS.iter().enumerate() {
            table.add(row, measure(&mut trial, event, run));
        }
    }
    figure("inject-twins", &format!("\n{table}"));

    subjects.iter().for_each(Subject::remove);
    for (witness, subject) in trial.witnesses.into_iter().zip(&subjects).filter(|(_, subject)| subject.is_injected()) {
        witness.finish().assert_clean(&format!("{} by the logs", subject.name()));
    }
    let worse: Vec<String> = PAIRS.into_iter().flat_map(|(single, twin)| table.worse(single, twin)).collect();
    assert!(worse.is_empty(), "{}", worse.join("\n"));
}

fn flags(storage: Storage, lock: Lock, urls: &str) -> Option<String> {
    let kind = if storage == Storage::Claim { "--kind statefulset" } else { "" };
    match lock {
        Lock::None => None,
        Lock::Lease => Some(kind.to_owned()),
        Lock::Redis => Some(format!("{kind} --redis-secret nodes --env REDLEADER_REDIS={urls}")),
    }
}

/// Causes an event for all subjects at once, and calls each until it is steady again.
fn measure(trial: &mut Trial<'_>, event: &Event, run: usize) -> Vec<Outcome> {
    (event.prepare)(trial);
    let callers = in_parallel(trial.subjects, |subject| {
        let callers = subject.client(TIMEOUT).at_fixed_rate(RATE, post);
        callers.wait_served();
        callers
    });
    (event.cause)(trial);
    let revision = trial.revision;
    let outcomes = in_parallel(trial.subjects.iter().zip(callers), |(subject, callers)| {
        subject.settle(revision);
        callers.wait_served();
        // The first wait can end on a status from before the event.
        subject.settle(revision);
        let calls = callers.finish();
        figure(&format!("{} x {}, run {run}", subject.name(), event.name), &calls.to_string());
        Outcome::of(&calls)
    });
    (event.heal)(trial);
    outcomes
}
