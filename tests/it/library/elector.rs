//! The `Elector` in a Rust program: mutual exclusion with other electors and sidecars, timely cancellation of work, and
//! cleanup.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use redleader::clock;
use redleader::election::timing::TimingConfig;
use redleader::election::{Elector, ElectorError, Priority};
use redleader::redsync::Redsync;
use redleader_core::kind::Kind;

use test_support::wait::be_slow;
use test_support::{
    Checker, Mode, Proxy, ReplicaOptions, SLOW, Server, Servers, Term, Track, assert_safe, boot_ms, eventually, figure,
    let_time_pass, stays_true, wait_until,
};

const TTL: Duration = Duration::from_secs(1);

fn start(lock: &str, who: &str, nodes: &[String]) -> Elector {
    let mut timing = TimingConfig::with_ttl(TTL);
    timing.stop_timeout = Duration::from_secs(2);
    timing.node_timeout = Some(Duration::from_millis(150));
    Elector::builder(lock, nodes).identity(who).timing(timing).start().unwrap()
}

/// Runs on a runtime of its own, as a user's program would.
fn block_on<F: Future>(job: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(SLOW * 2, job).await.expect("the job finishes in time") })
}

/// Counts the clients of a server, except for the one that runs this query.
fn clients(server: &Server) -> usize {
    server.cli(&["CLIENT", "LIST"]).text().lines().count() - 1
}

#[test]
#[ignore = "needs redis"]
fn elections_and_locks_of_a_process_share_their_connections() {
    const ELECTIONS: usize = 100;
    let nodes = Servers::start(3);
    let before = nodes.iter().map(clients).max().unwrap();
    let electors: Vec<Elector> =
        (0..ELECTIONS).map(|number| start(&format!("shared-{number}"), "a", &nodes.urls())).collect();
    let redsync = Redsync::new(nodes.urls()).unwrap();
    block_on(async {
        redsync.mutex("plain").lock().await.unwrap();
        for elector in &electors {
            elector.lead(|_| async {}).await.unwrap();
        }
    });
    for node in nodes.iter() {
        wait_until("one connection for requests, one for Pub/Sub", SLOW, || clients(node) == before + 2);
    }
    let (last, others) = electors.split_last().unwrap();
    block_on(async {
        for elector in others {
            elector.shutdown().await.unwrap();
        }
        last.lead(|_| async {}).await.unwrap();
        last.shutdown().await.unwrap();
    });
    drop(redsync);
    wait_until("no connection is left", SLOW, || nodes.iter().all(|node| clients(node) == before));
}

/// A record of when each piece of work ran.
#[derive(Clone, Default)]
struct WorkLog(Arc<Mutex<Vec<Term>>>);

impl WorkLog {
    /// Records work that runs until the returned entry is dropped.
    fn begin(&self, who: &str, token: u64) -> Entry {
        let term = Term { who: who.to_owned(), token, start: boot_ms(), end: None };
        self.0.lock().unwrap().push(term);
        Entry { work_log: self.clone(), token }
    }

    fn terms(&self) -> Vec<Term> {
        self.0.lock().unwrap().clone()
    }

    fn running(&self) -> Option<Term> {
        self.terms().into_iter().find(|term| term.end.is_none())
    }

    fn track(&self, who: &str) -> Track {
        Track { who: who.to_owned(), terms: self.terms() }
    }
}

struct Entry {
    work_log: WorkLog,
    token: u64,
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut terms = self.work_log.0.lock().unwrap();
        terms.iter_mut().rfind(|term| term.token == self.token).unwrap().end = Some(boot_ms());
    }
}

async fn work(work_log: WorkLog, who: &'static str, token: u64) {
    let _entry = work_log.begin(who, token);
    pending().await
}

#[test]
#[ignore = "needs redis"]
fn two_electors_and_a_sidecar_never_work_at_one_time() {
    let nodes = Servers::start(3);
    let work_logs = [WorkLog::default(), WorkLog::default()];
    let electors = ["e0", "e1"].map(|who| Arc::new(start("mixed", who, &nodes.urls())));
    let threads: Vec<_> = [(0, "e0"), (1, "e1")]
        .map(|(at, who)| {
            let (elector, work_log) = (Arc::clone(&electors[at]), work_logs[at].clone());
            std::thread::spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
                runtime.block_on(elector.lead(|token| work(work_log.clone(), who, token)))
            })
        })
        .into();
    let sidecar = ReplicaOptions::new("mixed", "sidecar", &nodes.urls()).args(["--ttl", "1s"]).start();
    let leader = || {
        let works = work_logs.iter().position(|work_log| work_log.running().is_some());
        works.or_else(|| sidecar.leads().then_some(2))
    };
    let mut led = [0; 3];
    for _ in 0..12 {
        let who = eventually("somebody leads", SLOW, leader);
        led[who] += 1;
        match who {
            2 => assert_eq!(sidecar.command(&["resign", "--for", "500ms"]).code, 0),
            at => block_on(electors[at].resign(Duration::from_millis(500))).unwrap(),
        }
        wait_until("the leader has stepped down", SLOW, || leader() != Some(who));
    }
    for elector in &electors {
        block_on(elector.shutdown()).unwrap();
    }
    for thread in threads {
        assert!(matches!(thread.join().unwrap(), Err(ElectorError::Ended)));
    }
    figure("Elector", &format!("12 handovers among two electors and a sidecar, which led {led:?} times"));
    assert!(led[0] + led[1] > 0 && led[2] > 0, "{led:?}");
    sidecar.term();
    assert_eq!(sidecar.wait_exit(SLOW), 0);
    let tracks = [work_logs[0].track("e0"), work_logs[1].track("e1"), sidecar.track()];
    Checker::check(&tracks).assert_clean("Elector");
}

/// The recipes of docs/guides/rust.md.
#[test]
#[ignore = "needs redis"]
fn a_standby_names_the_leader_which_finishes_its_unit_of_work_before_it_hands_over() {
    let nodes = Servers::start(1);
    let start = |who| Elector::builder("units", nodes.urls()).identity(who).ttl(TTL * 2).start().unwrap();
    let leader = start("leader");
    wait_until("it leads", SLOW, || leader.is_leading());
    let standby = start("standby");
    let watch = standby.watch();
    let other_leader = || watch.leadership().holder(watch.now())?.owner.identity().map(str::to_owned);
    assert_eq!(eventually("the standby knows who leads", SLOW, other_leader), "leader");

    let (unit, stop, steps) = (tokio::sync::Mutex::new(()), tokio::sync::Notify::new(), Mutex::new(Vec::new()));
    let work = async |_token| loop {
        let _running = unit.lock().await;
        steps.lock().unwrap().push("begun");
        stop.notify_one();
        be_slow(TTL * 3).await;
        steps.lock().unwrap().push("finished");
    };
    block_on(async {
        tokio::select! {
            ended = leader.lead(work) => ended.unwrap(),
            _between_units = async { stop.notified().await; unit.lock().await } => {}
        }
        leader.shutdown().await.unwrap();
    });
    assert_eq!(*steps.lock().unwrap(), ["begun", "finished"]);
    wait_until("the standby leads", SLOW, || standby.is_leading());
}

#[test]
#[ignore = "needs redis"]
fn work_of_a_partitioned_elector_is_dropped_before_the_deadline_and_restarts_later() {
    let nodes = Servers::start(3);
    let proxies: Vec<Proxy> = nodes.iter().map(|node| Proxy::start(&node.address())).collect();
    let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    let (elector, work_log) = (start("cut", "e", &urls), WorkLog::default());
    let watch = elector.watch();
    std::thread::scope(|scope| {
        scope.spawn(|| block_on(elector.lead(|token| work(work_log.clone(), "e", token))));
        eventually("the work runs", SLOW, || work_log.running());
        for proxy in &proxies {
            proxy.set(Mode::Blackhole);
        }
        let mut deadline = 0;
        wait_until("the work is dropped", SLOW, || {
            if let Some(belief) = &watch.leadership().belief {
                deadline = belief.deadline.as_millis();
            }
            work_log.running().is_none()
        });
        let end = work_log.terms()[0].end.unwrap();
        figure(
            "Elector",
            &format!("partitioned: the work was dropped {} ms before the deadline", deadline as i64 - end as i64),
        );
        assert!(end < deadline, "dropped at {end}, and the deadline was {deadline}");
        for proxy in &proxies {
            proxy.set(Mode::Pass);
        }
        let again = eventually("the work restarts", SLOW, || work_log.running());
        assert_safe!(again.token > work_log.terms()[0].token);
        block_on(elector.shutdown()).unwrap();
    });
    assert!(work_log.running().is_none());
}

#[test]
#[ignore = "needs redis"]
fn work_that_panics_or_is_dropped_or_ends_gives_the_lock_to_another_at_once() {
    let nodes = Servers::start(3);
    let (first, second) = (start("ends", "first", &nodes.urls()), start("ends", "second", &nodes.urls()));
    // An elector also campaigns while nobody calls `lead`, so a cooldown keeps it from winning again.
    let start_cooldown = |elector: &Elector| {
        wait_until("it has stepped down by itself", SLOW, || !elector.is_leading());
        block_on(elector.resign(Duration::from_secs(2))).unwrap();
    };
    // An elector in cooldown does not compete with the other one.
    let leads = |elector: &Elector, work_log: &WorkLog| {
        let who = work_log.clone();
        block_on(async {
            tokio::select! {
                never = elector.lead(|token| work(who.clone(), "x", token)) => never.unwrap(),
                () = async { while work_log.terms().is_empty() { tokio::task::yield_now().await } } => {}
            }
        });
        start_cooldown(elector);
        work_log.terms()[0].clone()
    };
    // The call is dropped while its work runs, and the other one leads.
    block_on(second.resign(Duration::from_secs(2))).unwrap();
    let dropped = leads(&first, &WorkLog::default());
    let began = boot_ms();
    let next = leads(&second, &WorkLog::default());
    assert_safe!(next.token > dropped.token);
    figure("Elector", &format!("a dropped call: the next leads {} ms after", next.start.saturating_sub(began)));

    // The work panics.
    let panicked = std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            block_on(first.lead(|token| async move {
                assert!(token == 0, "intentional panic with token {token}");
            }))
        });
        thread.join().is_err()
    });
    assert!(panicked, "the panic reaches the caller");
    start_cooldown(&first);
    let after = leads(&second, &WorkLog::default());
    assert_safe!(after.token > next.token);

    // The work ends by itself.
    let done = block_on(first.lead(|token| async move { token })).unwrap();
    assert_safe!(done > after.token);
    start_cooldown(&first);
    let last = leads(&second, &WorkLog::default());
    assert_safe!(last.token > done);
    block_on(async {
        first.shutdown().await.unwrap();
        second.shutdown().await.unwrap();
        second.shutdown().await.unwrap();
        assert!(matches!(first.lead(|_| pending::<()>()).await, Err(ElectorError::Ended)));
        assert!(matches!(first.resign(Duration::ZERO).await, Err(ElectorError::Ended)));
    });
    assert!(nodes.values("ends").iter().all(Option::is_none), "keys are left: {:?}", nodes.values("ends"));
}

#[test]
#[ignore = "needs redis"]
fn an_elector_whose_work_is_gone_leaves_the_lock_to_one_that_has_work() {
    let nodes = Servers::start(3);
    let idle = start("idle", "idle", &nodes.urls());
    block_on(idle.lead(|_| async {})).unwrap();
    wait_until("it has stepped down", SLOW, || !idle.is_leading());
    wait_until("alone, it still leads", SLOW, || idle.is_leading());
    // By priority, this one would lose every time.
    let busy = Elector::builder("idle", nodes.urls()).ttl(TTL).priority(Priority::Low).start().unwrap();
    wait_until("the other elector sees the holder", SLOW, || busy.status().contains("held by idle"));
    block_on(idle.resign(Duration::ZERO)).unwrap();
    block_on(busy.lead(|_| async {})).unwrap();
}

#[test]
#[ignore = "needs redis"]
fn an_elector_whose_work_has_ended_yields_to_one_that_starts_later() {
    let nodes = Servers::start(3);
    let idle = start("later", "idle", &nodes.urls());
    block_on(idle.lead(|_| async {})).unwrap();
    // More than once, because a preference that is applied once would pass the first round.
    for _ in 0..2 {
        wait_until("it has stepped down", SLOW, || !idle.is_leading());
        wait_until("alone, it leads", SLOW, || idle.is_leading());
    }
    let busy = start("later", "busy", &nodes.urls());
    block_on(busy.lead(|_| async {})).unwrap();
}

#[test]
#[ignore = "needs redis"]
fn an_elector_without_work_can_be_watched_and_releases_on_drop() {
    let nodes = Servers::start(3);
    let elector = start("dropped", "e", &nodes.urls());
    let watch = elector.watch();
    wait_until("it leads without work", SLOW, || elector.is_leading());
    let token = watch.leadership().belief.as_ref().unwrap().token;
    // There is no work to wait for.
    block_on(elector.resign(Duration::from_millis(10))).unwrap();
    eventually("it leads again", SLOW, || {
        watch.leadership().belief.as_ref().filter(|belief| belief.token > token && elector.is_leading()).map(|_| ())
    });
    assert!(elector.metrics().contains("redleader_is_leader{lock=\"dropped\"} 1\n"));
    let began = boot_ms();
    drop(elector);
    wait_until("the keys are gone", SLOW, || nodes.values("dropped").iter().all(Option::is_none));
    let took = boot_ms() - began;
    figure("Elector", &format!("dropped while leading: released after {took} ms"));
    assert!(!watch.is_leading());
    stays_true("no key reappears", TTL, || nodes.values("dropped").iter().all(Option::is_none));
    assert!(clock::now().as_millis() >= began);
}

/// There are more elections than start concurrently, so a shutdown request reaches one that has not started yet.
#[test]
#[ignore = "needs redis"]
fn electors_that_are_shut_down_at_once_end() {
    let nodes = Servers::start(3);
    let electors: Vec<Elector> = (0..300).map(|number| start(&format!("brief-{number}"), "a", &nodes.urls())).collect();
    block_on(async {
        for elector in electors.iter().rev() {
            elector.shutdown().await.unwrap();
        }
    });
}

#[test]
#[ignore = "needs redis"]
fn the_elector_with_the_higher_priority_wins_a_free_lock() {
    const LOCKS: usize = 10;
    let nodes = Servers::start(1);
    // The priority delay grows with the round trip, here to half a second. A busy host rarely uses that up.
    let path = Proxy::start(&nodes[0].address());
    path.delay(Duration::from_millis(25));
    let start = |lock: usize, priority: Priority| {
        let mut timing = TimingConfig::with_ttl(TTL * 6);
        timing.node_timeout = Some(Duration::from_millis(600));
        let builder = Elector::builder(&format!("priority-{lock}"), [path.url()]).identity(&format!("{priority:?}"));
        builder.timing(timing).priority(priority).start().unwrap()
    };
    let leaders: Vec<Elector> = (0..LOCKS).map(|lock| start(lock, Priority::Medium)).collect();
    let mut wins = 0;
    for (lock, leader) in leaders.iter().enumerate() {
        wait_until("the first elector leads", SLOW, || leader.is_leading());
        let standbys = [Priority::Low, Priority::High].map(|priority| start(lock, priority));
        let knows_leader = |standby: &Elector| standby.leader().as_deref() == Some("Medium");
        wait_until("the standbys know the leader", SLOW, || standbys.iter().all(knows_leader));
        block_on(leader.shutdown()).unwrap();
        wins += eventually("a standby leads", SLOW, || standbys.iter().position(Elector::is_leading));
    }
    // Without priorities, each standby would win half of the locks.
    assert!(wins >= LOCKS - 1, "the higher priority won {wins} of {LOCKS} locks");
}

#[test]
#[ignore = "needs redis"]
fn an_elector_hands_over_to_a_named_one_whatever_its_priority() {
    let nodes = Servers::start(3);
    let start = |who: &str, priority: Priority| {
        let timing = TimingConfig::with_ttl(TTL * 4);
        Elector::builder("named", nodes.urls()).identity(who).timing(timing).priority(priority).start().unwrap()
    };
    let leads = |elector: &Elector| wait_until("it leads", SLOW, || elector.is_leading());
    // A busy host can use up the priority delay, so `high` starts alone and gets the lock back by name.
    let high = &start("high", Priority::High);
    leads(high);
    let medium = &start("medium", Priority::Medium);
    let low = &start("low", Priority::Low);
    for (rank, elector) in [high, medium, low].into_iter().enumerate() {
        let sample = format!("redleader_higher_priorities{{lock=\"named\"}} {rank}\n");
        wait_until("it has its priority", SLOW, || elector.metrics().contains(&sample));
    }
    for turn in 0..10 {
        let known = |elector: &&Elector| elector.watch().leadership().holder(clock::now()).is_some();
        wait_until("the others know the leader", SLOW, || [medium, low].iter().all(known));
        let to = ["medium", "low"][turn % 2];
        block_on(high.resign_to(to, Duration::from_millis(50))).unwrap();
        leads([medium, low][turn % 2]);
        wait_until("it knows the leader, and campaigns again", SLOW, || {
            let leadership = high.watch().leadership();
            leadership.holder(clock::now()).is_some_and(|holder| holder.owner.identity() == Some(to))
        });
        let_time_pass("the cooldown ends", Duration::from_millis(50));
        block_on([medium, low][turn % 2].resign_to("high", Duration::from_millis(50))).unwrap();
        leads(high);
    }
    assert!(matches!(block_on(high.resign_to("a b", Duration::ZERO)), Err(ElectorError::Identity(_))));
    assert!(high.is_leading());
}

#[test]
fn an_invalid_elector_config_is_rejected_with_the_reason() {
    let good = ["redis://a", "redis://b", "redis://c"];
    let error_of = |builder: redleader::election::ElectorBuilder| builder.start().unwrap_err().to_string();
    for (error, prefix) in [
        (error_of(Elector::builder("", good)), "the lock "),
        (error_of(Elector::builder("l", good).identity("no spaces")), "the identity "),
        (error_of(Elector::builder("l", [""; 0])), "no nodes are given"),
        (error_of(Elector::builder("l", ["redis://a", "http://:S3cr3t@b"])), "node 2 of the list "),
        (error_of(Elector::builder("l", ["redis://a", "redis://A:6379"])), "the node a:6379 is in the list twice"),
        (
            error_of(Elector::builder("l", good).timing(TimingConfig::with_ttl(Duration::from_millis(1)))),
            "ttl 1ms must be",
        ),
    ] {
        assert!(error.starts_with(prefix) && !error.contains("S3cr3t"), "{error}");
    }
}

/// The log output of the elections in this process.
static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct Log;

impl std::io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        LOG.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
#[ignore = "needs redis"]
fn a_lost_node_is_logged_once_and_not_for_each_lock() {
    const ELECTIONS: usize = 30;
    tracing_subscriber::fmt().with_ansi(false).with_writer(|| Log).init();
    let mut nodes = Servers::start(3);
    let electors: Vec<Elector> =
        (0..ELECTIONS).map(|number| start(&format!("logged-{number}"), "a", &nodes.urls())).collect();
    wait_until("all lead", SLOW, || electors.iter().all(Elector::is_leading));
    let lost = nodes[2].address();
    // On a busy host the node may have had timeouts before.
    LOG.lock().unwrap().clear();
    nodes[2].kill();
    let knows = |elector: &Elector| elector.watch().leadership().nodes[2].error == Some(Kind::Connect);
    wait_until("all electors see the node error", SLOW, || electors.iter().all(knows));
    let log = String::from_utf8(LOG.lock().unwrap().clone()).unwrap();
    let lines: Vec<&str> =
        log.lines().filter(|line| line.contains("node has no vote") && line.contains(&lost)).collect();
    assert!((1..=3).contains(&lines.len()), "{} lines: {:#?}", lines.len(), &lines[..lines.len().min(5)]);
}

#[test]
#[ignore = "needs redis"]
fn the_election_metrics_repeat_no_family_of_a_programs_own_registry() {
    let nodes = Servers::start(1);
    let elector = start("joined", "a", &nodes.urls());
    wait_until("it leads", SLOW, || elector.is_leading());

    let families =
        |text: String| Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("# TYPE ")).map(str::to_owned));
    let (expected, others): (Vec<String>, Vec<String>) =
        families(elector.metrics()).into_iter().partition(|family| family.starts_with("redleader_"));
    assert!(others.iter().any(|family| family.starts_with("process_")), "{others:?}");
    assert_eq!(families(elector.election_metrics()), expected);
}
