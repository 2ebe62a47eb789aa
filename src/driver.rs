//! One election: passes replies, wake-ups, requests and the time to the core, and carries out the core's decisions.
//!
//! `hub` runs all elections of a process on the same nodes, in one loop on one thread.

mod error;
mod flapping;
pub mod history;
pub mod hub;
mod log;
pub mod observer;
mod repeated;
pub mod requests;
pub mod thread;
pub mod watch;
pub mod work;

use std::sync::Arc;
use std::time::Duration;

use crate::clock::{self, Moment};
use crate::nodes::lock::LockId;
use crate::nodes::shared::SharedClient;
use crate::random;
pub use error::ElectionError;
use observer::Observer;
use redleader_core::event::Event;
use redleader_core::planted::{Bug, has};
use redleader_core::reply::{Kind, NodeEvent, NodeIndex, Op, Outcome, Reply};
use redleader_core::request::Request;
use redleader_core::{Action, Core};
use requests::Seat;
use watch::Publisher;
use work::Work;

/// An election that runs.
#[derive(Debug)]
struct Driver {
    /// Has the core, which makes the decisions, where others can see what it knows.
    publisher: Publisher<Core>,
    /// Until when readers can have believed what was before its latest change.
    believed_until: Moment,
    /// How long each node may take to answer.
    node_timeout: Duration,
    /// Is told everything that is worth counting.
    observer: Arc<dyn Observer>,
    /// What has become of the work that depends on the leadership.
    work: Option<Arc<dyn Work>>,
    /// Something is done at least this often, so that a hung loop can be distinguished from an idle one.
    tick: Duration,
    /// Writes what a person may have to explain later.
    log: log::Log,
    /// Requests can be sent for as long as this exists.
    seat: Arc<Seat>,
    /// What nodes were asked and have not answered.
    unanswered: usize,
    /// Something has happened that readers wait for.
    has_news: bool,
    /// When readers are told of a campaign that is not decided by then.
    campaign: Option<Moment>,
}

/// Most campaigns are decided sooner, and a reader that is woken would delay them.
const LONG_CAMPAIGN: Duration = Duration::from_millis(2);

/// What an election has to do next.
enum Next {
    /// Something, at this moment at the latest.
    Wake(Moment),
    /// Nothing any more.
    End(Result<(), ElectionError>),
}

impl Driver {
    fn change(&mut self, act: impl FnOnce(&mut Core, Moment)) {
        let now = clock::now();
        self.believed_until = self.publisher.change(|core| act(core, now));
    }

    fn handle_reply(&mut self, reply: Reply) {
        self.unanswered -= 1;
        let is_lost = matches!(reply.outcome, Outcome::Failed(Kind::Connect));
        if reply.sent < reply.received && !is_lost {
            self.observer.node_answered(reply.node, reply.op, reply.received.since(reply.sent));
        }
        if let Outcome::Failed(kind) = reply.outcome {
            self.observer.node_failed(reply.node, kind);
        }
        if reply.op != Op::Extend
            && let Outcome::Answer(answer) = &reply.outcome
        {
            self.publisher.note_answer(answer, reply.received);
        }
        self.change(|core, now| core.handle_reply(now, reply));
    }

    fn handle_node(&mut self, event: &NodeEvent) {
        self.change(|core, now| core.handle_node(now, event));
    }

    fn handle_connected(&self, node: NodeIndex, took: Duration) {
        self.observer.node_answered(node, Op::Connect, took);
    }

    fn handle_wake(&mut self) {
        self.change(Core::handle_wake);
    }

    fn handle_request(&mut self, request: &Request) {
        assert!(!has(Bug::PanicOnDrain) || *request != Request::Drain, "planted: a panic in an election");
        self.change(|core, now| core.handle_request(now, request));
        self.has_news = true;
    }

    fn handle_timeout(&mut self, due: Moment) {
        let now = clock::now();
        self.observer.loop_late(now.since(due));
        // Often only the tick is due.
        if self.publisher.look(|core| core.poll_timeout()).is_some_and(|at| at <= now) {
            self.change(Core::handle_timeout);
        }
    }

    /// Whether to wake those who wait for a change: once for each event, and when a round is over, but not for each of its
    /// steps. Whoever looks sees those too.
    fn is_worth_telling(&mut self) -> bool {
        std::mem::take(&mut self.has_news) || self.unanswered == 0
    }

    /// Carries out what the core has decided.
    fn settle(&mut self, client: &SharedClient, lock: LockId) -> Next {
        let now = clock::now();
        self.publisher.tick(now);
        loop {
            if let Err(error) = self.carry_out(client, lock, now) {
                return Next::End(Err(error));
            }
            let (belief, work) = self.publisher.look(|core| (core.belief(), core.work()));
            let leading = belief.filter(|belief| belief.over(now).is_none()).map(|belief| belief.token);
            let Some(request) = self.work.as_ref().and_then(|claims| claims.request(leading, work)) else { break };
            self.handle_request(&request);
        }
        self.log.settled(client, now);
        let (is_finished, refused, due) =
            self.publisher.look(|core| (core.is_finished(), core.refused(), core.poll_timeout()));
        if is_finished {
            return Next::End(Ok(()));
        }
        if let Some(hopeless) = refused {
            return Next::End(Err(ElectionError::Refused(self.log.refused(&hopeless))));
        }
        self.has_news |= self.campaign.take_if(|at| *at <= now).is_some();
        let idle = now + self.tick;
        Next::Wake([due, self.campaign].into_iter().flatten().fold(idle, Moment::min))
    }

    /// Readers have seen the change by now: the belief ends before the first byte of a release is written (rule 13).
    fn carry_out(&mut self, client: &SharedClient, lock: LockId, now: Moment) -> Result<(), ElectionError> {
        if self.publisher.look(|core| core.wants_nonce()) {
            let nonce = random::bytes()?;
            self.publisher.look(|core| core.supply(nonce));
        }
        let mut events = Vec::new();
        let mut asks = Vec::new();
        let (live, belief) = self.publisher.look(|core| {
            while let Some(action) = core.poll_action() {
                match action {
                    Action::Ask(node, ask) => asks.push((node, ask)),
                    Action::Report(event) => events.push(event),
                }
            }
            (core.live_attempt(), core.belief())
        });
        let valid_for = belief.as_ref().map_or(Duration::ZERO, |belief| belief.valid_for(now));
        let mut connections = client.lock();
        let is_new = connections.set_live(lock, live) && live.is_some();
        self.campaign = self.campaign.or_else(|| is_new.then(|| now + LONG_CAMPAIGN)).filter(|_| belief.is_none());
        let deadline = clock::now() + self.node_timeout;
        self.unanswered += asks.len();
        self.has_news |= !events.is_empty();
        for (node, ask) in asks {
            connections.ask(lock, node, ask, deadline);
        }
        drop(connections);
        for mut event in events {
            // The core decides this a moment before any reader can see it.
            if let Event::SteppedDown { at, .. } = &mut event {
                *at = self.believed_until.max(*at);
            }
            self.observer.event(&event);
            self.publisher.note(&event, now);
            self.log.event(client, now, valid_for, &event);
        }
        Ok(())
    }
}
