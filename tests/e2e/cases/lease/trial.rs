//! One trial on a troubled API server: two replicas of one implementation, and the outcome that their work shows.

use std::fmt;
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use axum::http::Method;
use redleader::clock;

use crate::api_proxy::{ApiFault, Once};
use crate::cluster::Cluster;
use crate::lease_fixture::{Contender, LeaseFixture, Side};
use test_support::wait::{boot_micros, let_time_pass, within};
use test_support::witness::{SILENCE, Written};

/// The default TTL of both implementations.
pub const TTL: Duration = Duration::from_secs(15);

/// The longest wait for a successor. A trial goes on without one, so that it still has an outcome to report.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Lets one trial at a time create its namespace or start its replicas. All at once would stall the host for seconds.
fn take_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().expect("the other trials have started")
}

/// The replicas of one implementation on their own Lease.
pub struct Trial<'a> {
    pub contenders: Vec<Contender>,
    pub fixture: LeaseFixture<'a>,
    pub side: Side,
    /// The boot clock time at which the trial began to expect a leader.
    began_us: u64,
    /// The tokens of the leaderships that the trial itself ended.
    ended: Vec<u64>,
    started: usize,
}

/// The outcome of a trial.
#[derive(Clone, Copy, Debug)]
pub struct Outcome {
    /// The number of leaderships that ended without being told to.
    pub lost: usize,
    /// The total time without a leader.
    pub leaderless: Duration,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} lost, {:.1} s without a leader", self.lost, self.leaderless.as_secs_f64())
    }
}

impl<'a> Trial<'a> {
    /// Creates a namespace with a released Lease.
    pub fn new(cluster: &'a Cluster, name: &str, side: Side, ttl: Duration) -> Self {
        let _turn = take_turn();
        let mut fixture = LeaseFixture::new(cluster, &format!("lease-{name}-{side:?}").to_lowercase());
        fixture.ttl = ttl;
        fixture.create_released();
        Self { contenders: Vec::new(), fixture, side, began_us: 0, ended: Vec::new(), started: 0 }
    }

    /// Starts a leader and a standby, and begins the measurement.
    pub fn elect(&mut self) {
        let _turn = take_turn();
        self.start();
        self.fixture.working();
        self.join();
        self.began_us = boot_micros();
    }

    /// Begins the measurement, and starts both replicas at once.
    pub fn start_both(&mut self) {
        let _turn = take_turn();
        self.began_us = boot_micros();
        self.start();
        self.start();
    }

    fn start(&mut self) {
        // By default, client-go does not release the Lease when it is stopped, and would lose every handover.
        let flags: &[&str] = if self.side == Side::ClientGo { &["--release"] } else { &[] };
        // All trials share a host and a lock name, so equal identities would contend for one instance lock.
        let identity = format!("{}-{}", self.fixture.namespace, self.started);
        self.started += 1;
        self.contenders.push(self.fixture.start(self.side, &identity, flags));
    }

    /// Starts a standby, and waits until it has seen the holder.
    fn join(&mut self) {
        self.start();
        self.contenders.last().expect("just started").replica.wait_for_message("holder changed", 1, MAX_WAIT);
    }

    /// Returns the replica that worked last, and the other one.
    pub fn roles(&self) -> (&Contender, &Contender) {
        let at = usize::from(self.last_work().identity != self.contenders[0].replica.identity());
        (&self.contenders[at], &self.contenders[1 - at])
    }

    fn last_work(&self) -> Written {
        self.fixture.work.lines().pop().expect("a replica has led")
    }

    /// Sets the fault of all replicas.
    pub fn set(&self, fault: ApiFault) {
        self.contenders.iter().for_each(|contender| contender.proxy.set(fault));
    }

    /// Injects an outage of all replicas that begins when the leader sends an extend, and waits for the next leader if
    /// the leadership has ended.
    pub fn outage(&self, fault: ApiFault, length: Duration) {
        // The first extend of a leadership comes early, so an outage that began with it would not be the worst case.
        self.roles().0.proxy.on_next(Method::PUT, Once::Pass);
        let_time_pass("the extend is answered", Duration::from_secs(1));
        let began = self.roles().0.proxy.on_next(Method::PUT, Once::Begin(fault));
        self.set(fault);
        let_time_pass("the outage", (began + length).since(clock::now()));
        self.set(ApiFault::None);
        let_time_pass("a leadership without an extend ends", (began + self.fixture.ttl * 3 / 4).since(clock::now()));
        self.fixture.working();
    }

    /// Ends the leadership with `end`, waits for a successor, and replaces the former leader with a new standby.
    pub fn replace_leader(&mut self, end: impl FnOnce(&Contender)) {
        let last = self.last_work();
        end(self.roles().0);
        self.ended.push(last.token);
        within(MAX_WAIT, || (self.last_work().token > last.token).then_some(()));
        self.contenders.retain(|contender| contender.replica.identity() != last.identity);
        self.join();
    }

    /// Returns the number of elections that the trial has measured: one for each replaced leader, or else the first.
    pub fn elections(&self) -> u32 {
        u32::try_from(self.ended.len().max(1)).expect("a small count")
    }

    /// Computes the outcome from the work so far. A pause within one leadership is a host stall, and does not count.
    pub fn outcome(&self) -> Outcome {
        let now_us = boot_micros();
        let is_led = within(SILENCE * 8, || self.fixture.work.lines().pop().filter(|line| line.at_us > now_us));
        self.fixture.work.assert_exclusive();
        let lines = self.fixture.work.lines();
        let terms: Vec<_> = lines.chunk_by(|one, next| one.token == next.token).collect();
        let ends = [self.began_us].into_iter().chain(terms.iter().map(|term| term[term.len() - 1].at_us));
        let starts = terms.iter().map(|term| term[0].at_us).chain(is_led.is_none().then_some(now_us));
        let leaderless_us = ends.zip(starts).map(|(end, start)| start.saturating_sub(end)).sum();
        let over = &terms[..terms.len() - usize::from(is_led.is_some())];
        let lost = over.iter().filter(|term| !self.ended.contains(&term[0].token)).count();
        Outcome { lost, leaderless: Duration::from_micros(leaderless_us) }
    }
}

/// Maps each item on its own thread, and keeps the order.
pub fn concurrently<T: Send, R: Send>(items: impl IntoIterator<Item = T>, map: impl Fn(T) -> R + Sync) -> Vec<R> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| map(item))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the thread has not failed")).collect()
    })
}
