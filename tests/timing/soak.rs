//! A leak test: restarts, resets and pauses for hours (seconds in CI) must not increase resource usage.

use std::time::Duration;

use test_support::{
    Checker, Data, Mode, Proxy, Replica, Rng, SOON, Scale, Servers, Timers, eventually, figure, let_time_pass, scale,
    wait_until, with_timers,
};

const FAULT_KINDS: usize = 11;
const CANDIDATES: [&str; 4] = ["a", "b", "c", "d"];

/// Two connections for each of three nodes, two listeners, two sockets for signals, and the harness's connections.
const SOCKETS: usize = 14;

struct Fixture {
    nodes: Servers,
    /// One proxy for each candidate and node.
    proxies: Vec<Vec<Proxy>>,
    candidates: Vec<Replica>,
}

/// The resource usage of one process, which must not grow.
#[derive(Clone, Copy, Debug)]
struct Usage {
    anonymous_kib: u64,
    files: usize,
    sockets: usize,
    threads: u64,
}

impl Fixture {
    fn start(timers: Timers) -> Self {
        let nodes = Servers::start(3);
        let proxies_of = |_| nodes.iter().map(|node| Proxy::start(&node.address())).collect::<Vec<_>>();
        let proxies: Vec<Vec<Proxy>> = CANDIDATES.map(proxies_of).into_iter().collect();
        let start = |(who, proxies): (&&str, &Vec<Proxy>)| {
            let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
            timers.replica("job", who, &urls).start()
        };
        let candidates = CANDIDATES.iter().zip(&proxies).map(start).collect();
        Self { nodes, proxies, candidates }
    }

    fn leader(&self) -> Option<&Replica> {
        self.candidates.iter().find(|candidate| candidate.leads())
    }

    /// Injects and heals one fault. Every pause is shorter than the TTL, except the leader's long one.
    fn inject(&mut self, kind: usize, ttl: Duration, rng: &mut Rng) {
        let (node, who) = (rng.index(self.nodes.len()), rng.index(CANDIDATES.len()));
        let pause = rng.duration(ttl / 20, ttl * 9 / 10);
        match kind {
            0 => self.nodes[node].restart(Data::Lost),
            1 => {
                self.nodes[node].stop();
                let_time_pass("a node hangs", pause);
                self.nodes[node].cont();
            }
            2 => {
                let candidate = if rng.one_in(2) { self.leader() } else { None }.unwrap_or(&self.candidates[who]);
                candidate.stop();
                let_time_pass("a candidate is paused for less than a ttl", pause);
                candidate.cont();
            }
            3 => self.proxies.iter().for_each(|proxies| proxies[node].reset()),
            4 => self.proxies[who].iter().for_each(Proxy::reset),
            5 => self.proxies[who][node].half_close(),
            6 => {
                // Subscriptions have their own client type.
                for kind in ["normal", "pubsub"] {
                    self.nodes[node].cli(&["CLIENT", "KILL", "TYPE", kind, "SKIPME", "yes"]);
                }
            }
            7 => self.with_mode(who, rng.index(2) + 1, *rng.pick(&[Mode::DropReplies, Mode::Blackhole]), pause),
            8 => self.with_mode(who, rng.index(3) + 1, *rng.pick(&[Mode::Stall, Mode::Refuse]), pause),
            9 => {
                let leader = eventually("a replica leads", SOON, || self.leader());
                leader.stop();
                let_time_pass("a leader is paused beyond its deadline", ttl * 2);
                leader.cont();
            }
            _ => {
                // A resignation ensures a handover even if no other fault causes one.
                if let Some(leader) = self.leader() {
                    leader.command(&["resign", "--for", "1s"]);
                }
            }
        }
    }

    fn with_mode(&self, who: usize, nodes: usize, mode: Mode, pause: Duration) {
        for proxy in &self.proxies[who][..nodes] {
            proxy.set(mode);
        }
        let_time_pass("a network fault lasts", pause);
        for proxy in &self.proxies[who] {
            proxy.set(Mode::Pass);
        }
    }

    /// Waits until all replicas agree on the leader and every node holds its key, then measures their resource usage.
    fn settled_usage(&self) -> Vec<Usage> {
        eventually("all replicas agree on the leader", SOON, || {
            let leader = self.leader()?.identity().to_owned();
            let knows = |candidate: &Replica| candidate.leader_json()["holder"] == leader.as_str();
            let holds = |value: &Option<String>| value.as_ref().is_some_and(|v| v.starts_with(&format!("{leader}:")));
            let are_up = |candidate: &Replica| candidate.metric("node_up", &[]) == 3.0;
            let is_quiet = self.candidates.iter().all(|candidate| knows(candidate) && are_up(candidate));
            (is_quiet && self.nodes.values("job").iter().all(holds)).then_some(())
        });
        // Count at the replica, because the proxy never closes the server's half of a connection that dropped bytes.
        wait_until("abandoned connections are closed", SOON, || {
            self.candidates.iter().all(|candidate| usage(candidate).sockets <= SOCKETS)
        });
        self.candidates.iter().map(usage).collect()
    }
}

fn usage(replica: &Replica) -> Usage {
    let proc = format!("/proc/{}", replica.pid());
    let status = std::fs::read_to_string(format!("{proc}/status")).expect("a running process");
    let number = |key: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(key)).expect("a field of the status file");
        line.split_whitespace().find_map(|word| word.parse().ok()).expect("a number")
    };
    let files: Vec<_> = std::fs::read_dir(format!("{proc}/fd")).expect("a running process").flatten().collect();
    // A descriptor that is closed during the scan has no target.
    let is_socket = |target: &std::path::PathBuf| target.to_string_lossy().starts_with("socket:");
    Usage {
        anonymous_kib: number("RssAnon:"),
        files: files.len(),
        sockets: files.iter().filter_map(|file| std::fs::read_link(file.path()).ok()).filter(is_socket).count(),
        threads: number("Threads:"),
    }
}

/// Returns the CPU time of a process, in ticks of 10 ms.
fn ticks(replica: &Replica) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", replica.pid())).expect("a running process");
    let after_name = stat.rsplit_once(") ").expect("a valid stat file").1;
    after_name.split(' ').skip(11).take(2).map(|word| word.parse::<u64>().expect("a number")).sum()
}

/// Reported against another project: <https://github.com/rq/rq/issues/1531>
#[test]
#[ignore = "needs redis"]
fn restarts_resets_and_pauses_for_hours() {
    with_timers(|timers| {
        let (faults, ttl) = (scale().pick(2 * FAULT_KINDS, 50_000), Duration::from_millis(timers.ttl));
        let mut rng = Rng::seeded("soak");
        let mut fixture = Fixture::start(timers);
        let mut early = fixture.settled_usage();
        for fault in 0..faults {
            // Inject each kind twice, then at random. The baseline is taken after the first pass, so that one-time
            // allocations do not count.
            if fault == FAULT_KINDS {
                early = fixture.settled_usage();
            }
            let kind = if fault < 2 * FAULT_KINDS { fault % FAULT_KINDS } else { rng.index(FAULT_KINDS) };
            fixture.inject(kind, ttl, &mut rng);
            let_time_pass("until the next fault", rng.duration(ttl / 50, ttl / 2));
            assert!(fixture.candidates.iter().all(Replica::is_running), "a candidate has ended");
        }
        let late = fixture.settled_usage();
        let idle_ticks: Vec<u64> = fixture.candidates.iter().map(ticks).collect();
        let_time_pass("idle CPU time is measured", Duration::from_secs(1));
        let used = fixture.candidates.iter().zip(&idle_ticks).map(|(candidate, before)| ticks(candidate) - before);
        let busiest = used.max().unwrap_or(0) * 10;
        let report = Checker::check_replicas(&fixture.candidates);
        let lines: usize = fixture.candidates.iter().map(|candidate| candidate.process().stderr().len()).sum();
        report.assert_clean("resource usage under faults");
        for ((who, early), late) in CANDIDATES.iter().zip(&early).zip(&late) {
            figure("resource usage under faults", &format!("{who}: {early:?} early, {late:?} late"));
            assert!(late.files <= early.files + 4, "{who}: open files grew: {early:?}, {late:?}");
            assert!(late.sockets <= early.sockets + 2, "{who}: connections grew: {early:?}, {late:?}");
            assert!(late.threads <= early.threads + 4, "{who}: threads grew: {early:?}, {late:?}");
            let grown = late.anonymous_kib.saturating_sub(early.anonymous_kib);
            assert!(grown <= scale().pick(2048, 4096), "{who}: memory grew by {grown} KiB: {early:?}, {late:?}");
        }
        assert!(busiest <= 100, "an idle replica uses too much CPU");
        // A fault may log a few lines for each replica and node, but not one for each lock check or extend.
        assert!(scale() == Scale::Soak || lines < faults * 60, "{lines} log lines for {faults} faults");
    });
}
