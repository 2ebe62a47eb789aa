//! The real core and CAS backend, connected as the driver connects them.

use std::sync::Arc;
use std::time::Duration;

use redleader_core::backend_kind::BackendKind;
use redleader_core::cas::{self, Call, CallId, CasBackend, Stored};
use redleader_core::event::Event;
use redleader_core::leadership::Belief;
use redleader_core::moment::Moment;
use redleader_core::name::{Identity, Owner};
use redleader_core::reply::{Op, Operation, Outcome, Token};
use redleader_core::timing::Timing;
use redleader_core::{Action, Core, CoreConfig, DeadHolder, LockConfig};

use crate::readers::Readers;
use test_model::rng::Rng64;

pub struct Replica {
    pub core: Core,
    pub backend: CasBackend,
    /// The leadership after the last turn.
    pub belief: Option<Belief>,
    pub readers: Readers,
    round_timeout: Duration,
    /// The owner values of unanswered releases, oldest first.
    releasing: Vec<Owner>,
}

/// The outputs of one loop iteration.
#[derive(Default)]
pub struct Turn {
    pub calls: Vec<(CallId, Call)>,
    pub elected: Option<Token>,
    /// Owner values whose release the store has confirmed.
    pub released: Vec<Owner>,
}

pub fn identity(slot: usize) -> Identity {
    Identity::parse(&format!("c{slot}")).unwrap()
}

impl Replica {
    pub fn new(slot: usize, timing: &Timing, dead_holder: DeadHolder, now: Moment, seed: u64) -> Self {
        let lock_config = Arc::new(LockConfig::new(BackendKind::Lease, vec!["lease a/b".into()], "".into(), timing));
        let config =
            CoreConfig { identity: identity(slot), lock_config, guarded: false, app_grace: None, rank: 0, seed };
        let mut core = Core::new(config, now);
        core.recover_lock(Some([u8::try_from(slot).unwrap(); 8]), Some(dead_holder));
        Self {
            core,
            backend: CasBackend::new(timing),
            belief: None,
            readers: Readers::default(),
            round_timeout: timing.round_timeout(),
            releasing: vec![],
        }
    }

    pub fn poll_timeout(&self) -> Option<Moment> {
        self.core.poll_timeout().into_iter().chain(self.backend.poll_timeout()).min()
    }

    pub fn handle_change(&mut self, now: Moment, previous: Option<&Stored>, stored: Option<Stored>) {
        if let Some((previous, next)) = previous.zip(stored.as_ref()) {
            self.backend.handle_succession(previous, next);
        }
        self.backend.handle_change(now, stored);
    }

    /// Passes actions between core and backend until neither has any left. As in the driver, the core gets the
    /// backend's replies before its own timer.
    pub fn turn(&mut self, now: Moment, rng: &mut Rng64) -> Turn {
        let mut turn = Turn::default();
        self.backend.handle_timeout(now);
        let mut has_run_timer = false;
        loop {
            if self.core.wants_nonce() {
                self.core.supply(u128::from(rng.next()).to_be_bytes());
            }
            if let Some(action) = self.core.poll_action() {
                self.run_action(now, action, &mut turn);
                continue;
            }
            match self.backend.poll_action() {
                Some(cas::Action::Call(id, call)) => turn.calls.push((id, call)),
                Some(cas::Action::Report(event)) => self.core.handle_node(now, &event),
                Some(cas::Action::Woken) => self.core.handle_wake(now),
                Some(cas::Action::Reply(reply)) => {
                    let owner = (reply.op == Op::Release).then(|| self.releasing.remove(0));
                    turn.released.extend(owner.filter(|_| matches!(reply.outcome, Outcome::Released { .. })));
                    self.core.handle_reply(now, reply);
                }
                None if !has_run_timer => {
                    has_run_timer = true;
                    self.core.handle_timeout(now);
                }
                None => {
                    self.belief = self.core.leadership().belief;
                    return turn;
                }
            }
        }
    }

    fn run_action(&mut self, now: Moment, action: Action, turn: &mut Turn) {
        match action {
            Action::Ask(_, request) => {
                if let Operation::Release { owner, .. } = &request.what {
                    self.releasing.push(owner.clone());
                }
                self.backend.ask(now, request, now + self.round_timeout);
            }
            Action::Report(Event::Elected { token, .. }) => turn.elected = Some(token),
            Action::Report(_) => {}
        }
    }
}
