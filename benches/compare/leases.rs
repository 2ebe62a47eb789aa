//! A comparison with client-go's leader election. Each side runs as a sidecar with its defaults.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;

use crate::numbers::{Taken, short, table};
use crate::page::Text;
use crate::process::{mapped_kib, release_binary};
use test_support::{
    Account, Flavour, Replica, ReplicaOptions, Rng, Servers, boot_ms, eventually, let_time_pass, scale, setting,
};

const SIDES: [&str; 3] = ["redleader on Redis nodes", "redleader on a Lease", "client-go"];
/// A timeout longer than a first election, or than an expiry and a retry.
const PATIENCE: Duration = Duration::from_mins(1);
/// The period over which requests are counted.
const WINDOW: Duration = Duration::from_mins(1);

/// The replicas of one side.
struct Crowd {
    account: Account,
    options: Box<dyn Fn(&str) -> ReplicaOptions>,
    replicas: Vec<Replica>,
    started: usize,
}

#[derive(Default)]
struct Figures {
    handover: Taken,
    crash: Taken,
    requests: f64,
    memory: Taken,
}

pub fn measure() -> Text {
    let cluster = PathBuf::from(setting("CLUSTER_DIR").expect("scripts/bench sets it"));
    let all = [3, 100].map(|count| (count, side_by_side(&cluster, count)));
    let mut lines = Vec::new();
    for (count, sides) in &all {
        for (name, Figures { handover, crash, requests, memory }) in SIDES.iter().zip(sides) {
            let [handovers, crashes] = [(handover, &sides[2].handover), (crash, &sides[2].crash)]
                .map(|(own, theirs)| [own.summary(), own.ratio_to(&[theirs])]);
            let rest = [short(*requests), memory.median()];
            lines.push([[count.to_string(), (*name).to_owned()], handovers, crashes, rest].concat());
        }
    }
    let head = ["replicas", "contender", "handover", "ratio", "crash", "ratio", "requests per second", "memory"];
    let body = format!(
        "\
Each replica is a process with default settings: a TTL of 8 s on 3 Redis nodes, or a 15 s Lease on a real API server.
Times are milliseconds, and ratios are relative to client-go.

- A *handover* lasts from SIGTERM of the leader until another replica leads; {} samples.
- A *crash* lasts from `kill -9` of the leader, which is not restarted, until another replica leads; {} samples.
- *Requests* are the API server requests of all replicas in steady state, counted in the audit log.
- *Memory* is the private memory of one replica, in MiB.

{}",
        all[0].1[0].handover.samples.len(),
        all[0].1[0].crash.samples.len(),
        table(&head, &lines)
    );
    let [nodes, lease, theirs] = all[0].1.each_ref().map(|side| {
        format!("{} ms and {:.1} s", side.handover.median(), side.crash.p(50).unwrap_or(f64::NAN) / 1000.0)
    });
    let headline = format!(
        "With 3 replicas, a handover and a failover after a crash take {nodes} on Redis nodes, {lease} on a Lease, \
         and {theirs} with client-go."
    );
    Text { title: "Comparison with Kubernetes Leases", headline, body }
}

fn side_by_side(cluster: &Path, count: usize) -> [Figures; 3] {
    println!("{count} replicas");
    let (servers, mut rng) = (Servers::of(Flavour::Redis70, 3), Rng::seeded("leases"));
    let mut crowds = [0, 1, 2].map(|side| Crowd::start(cluster, side, count, servers.urls()));
    let before = crowds.each_ref().map(|crowd| crowd.account.requests());
    let_time_pass("requests are counted", WINDOW);
    let mut figures = [0, 1, 2].map(|side| Figures {
        requests: (crowds[side].account.requests() - before[side]) as f64 / WINDOW.as_secs_f64(),
        memory: Taken { samples: crowds[side].replicas.iter().map(own_memory).collect(), trouble: None },
        ..Figures::default()
    });
    for round in 0..scale().pick(20, 100) {
        for (crowd, figures) in crowds.iter_mut().zip(&mut figures) {
            let_time_pass(
                "any moment of their rhythm",
                rng.duration(Duration::from_millis(500), Duration::from_secs(3)),
            );
            match round % 4 {
                0 => figures.crash.samples.push(crowd.end_leader(|leader| leader.process().signal(Signal::KILL))),
                _ => figures.handover.samples.push(crowd.end_leader(Replica::term)),
            }
        }
    }
    figures
}

fn own_memory(replica: &Replica) -> f64 {
    mapped_kib(replica.pid(), "Private_") / 1024.0
}

impl Crowd {
    fn start(cluster: &Path, side: usize, count: usize, urls: Vec<String>) -> Self {
        let account = Account::new(cluster, &format!("side-{side}-{count}"));
        let peer = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/client-go/peer");
        let launcher = account.launcher(&if side == 2 { peer } else { release_binary() });
        let options = Box::new(move |name: &str| match side {
            0 => ReplicaOptions::new("leases", name, &urls).binary(release_binary()),
            1 => Account::replica(&launcher, name, "127.0.0.1", 6443),
            _ => Account::replica(&launcher, name, "127.0.0.1", 6443).args(["--release"]),
        });
        let mut crowd = Self { account, options, replicas: Vec::new(), started: 0 };
        crowd.replicas.push((crowd.options)("first").start());
        crowd.leader();
        (1..count).for_each(|_| crowd.add());
        crowd
    }

    fn add(&mut self) {
        self.started += 1;
        let replica = (self.options)(&format!("r{}", self.started)).start();
        replica.wait_for_message("holder changed", 1, PATIENCE);
        self.replicas.push(replica);
    }

    /// Waits for the leader. Any replica that was elected still leads, because leaders are always terminated.
    fn leader(&self) -> usize {
        eventually("a leader", PATIENCE, || self.replicas.iter().position(|it| !it.logged("elected").is_empty()))
    }

    /// Terminates the leader, starts a replacement, and returns the milliseconds until another replica led.
    fn end_leader(&mut self, end: impl Fn(&Replica)) -> f64 {
        let leader = self.replicas.swap_remove(self.leader());
        let ended = boot_ms();
        end(&leader);
        let_time_pass("this program leaves the processors to them", Duration::from_millis(300));
        let took = self.replicas[self.leader()].logged("elected")[0].at().saturating_sub(ended);
        self.add();
        took as f64
    }
}
