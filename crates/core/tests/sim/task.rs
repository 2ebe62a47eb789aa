//! An app's task, which withdraws its promise when it has ended (protocol rule 27). Each withdrawal can be lost, and can
//! arrive any number of times, also in a later leadership.

use std::time::Duration;

use redleader_core::promise::PromiseId;
use redleader_core::reply::Token;
use redleader_core::request::Request;

use crate::candidate::Feed;
use crate::world::World;
use test_model::rng::Rng64;

const VALIDITY: Duration = Duration::from_secs(4);

#[derive(Clone, Default)]
pub struct Task {
    /// The promise's ID. It changes only when the app starts its task anew, and so serves several leaderships.
    id: u64,
    call: Option<Call>,
    /// All withdrawals that were sent.
    sent: Vec<(PromiseId, Token)>,
}

#[derive(Clone, Copy)]
struct Call {
    token: Token,
    /// The end of the validity that the call relies on, in true time.
    works_until: u64,
}

impl Task {
    pub fn works_until(&self) -> u64 {
        self.call.map_or(0, |call| call.works_until)
    }

    /// Lets the task ask its replica, and perhaps delivers one of its withdrawals.
    pub fn step(&mut self, world: &mut World, rng: &mut Rng64, slot: usize) {
        if rng.permille(500) {
            self.ask(world, rng, slot);
        }
        if rng.permille(5) {
            self.end_call();
            self.id += 1;
        }

        if !self.sent.is_empty() && rng.permille(700) {
            let any = rng.index(self.sent.len());
            let chosen = rng.pick(&[any, self.sent.len() - 1]);
            deliver(world, slot, self.sent[chosen]);
        }
    }

    fn ask(&mut self, world: &mut World, rng: &mut Rng64, slot: usize) {
        let now = world.clock_now(slot);
        let candidate = &mut world.candidates[slot];
        let Some(process) = &mut candidate.process else { return };

        let leadership = process.core.leadership();
        let token = leadership.belief(now).filter(|_| leadership.is_leading(now)).map(|belief| belief.token);
        let until = now + leadership.valid_for(now).min(VALIDITY);
        if token.is_some() {
            process.core.promise(until, Some(PromiseId(self.id)));
        }

        // A cancelled call needs some time to end, and the next one waits for that.
        let is_cancelled = self.call.is_some_and(|call| Some(call.token) != token);
        if !is_cancelled {
            self.call = token.map(|token| Call { token, works_until: candidate.clock.when(until.as_micros()) });
        } else if rng.permille(500) {
            self.end_call();
        }
    }

    fn end_call(&mut self) {
        self.sent.extend(self.call.take().map(|call| (PromiseId(self.id), call.token)));
    }
}

/// Passes a withdrawal to a replica, as `/leader/done` does.
fn deliver(world: &mut World, slot: usize, (id, token): (PromiseId, Token)) {
    let Some(process) = &mut world.candidates[slot].process else { return };
    if process.core.withdraw(id, token) {
        world.note(&format!("candidate {slot} gets the withdrawal of {id:?} with token {token}"));
        world.feed(slot, Feed::Request(Request::Check));
    }
}
