//! Follows the election for the proxy: the leader, and the times at which this replica's role has changed.

use super::{Leader, MAX_PAUSE, MIN_PAUSE, Router};
use crate::clock::{self, Moment};
use crate::program::proxy::greeting::Peer;
use crate::util::backoff::{Backoff, sleep};
use redleader_core::leadership::Holder;
use redleader_core::request::Request;

impl Router {
    /// Returns true if a client whose connection was accepted at this time should open a new one instead of being
    /// forwarded. Otherwise a load balancer has chosen this replica on purpose, and would choose a standby again.
    pub(in crate::program::proxy) fn should_redirect(&self, accepted_at: Moment) -> bool {
        let is_routed_to_former_leader = |until| accepted_at <= until + self.context.settings.routing_delay;
        self.draining_since.get().is_some() || self.led_until.get().is_some_and(is_routed_to_former_leader)
    }

    /// Publishes each change of the leader. While requests are held it also asks for lock checks, because a standby
    /// that may not campaign can otherwise take half a TTL to see the next holder.
    pub(in crate::program::proxy) async fn follow_holder(&self) {
        let mut watch = self.context.watch.clone();
        let mut backoff = Backoff::new(MIN_PAUSE);
        loop {
            let (leadership, now) = watch.snapshot();
            let is_free = leadership.belief(now).is_none() && leadership.holder(now).is_none();
            self.free_since.update(|since| is_free.then(|| since.unwrap_or(now)));

            let own = leadership.belief.as_ref().map(|belief| belief.token);
            let other = leadership.holder.as_ref().map(|holder| self.peer_of(holder));
            let token = own.or(other.as_ref().and_then(|other| other.token)).unwrap_or_default();
            self.latest_token.send_if_modified(|latest| std::mem::replace(latest, token) != token);

            if own.is_none() && self.leader.borrow().own.is_some() {
                self.led_until.set(Some(clock::now()));
            }
            self.draining_since.update(|since| leadership.draining.then(|| since.unwrap_or_else(clock::now)));

            let leader = Leader { own, other };
            if *self.leader.borrow() != leader {
                if let Some(other) = &leader.other
                    && other.owner.identity() != Some(self.context.replica.identity.as_str())
                {
                    self.status.note_holder(other.clone());
                }
                self.leader.send_replace(leader);
                backoff.reset();
            }

            let check_due = async {
                while self.held.get() == 0 {
                    self.request_held.notified().await;
                }
                sleep(backoff.pause(MAX_PAUSE)).await;
            };
            tokio::select! {
                is_running = watch.changed() => if !is_running { return },
                // If the queue is full, the next turn asks again.
                () = check_due => drop(self.context.requests.try_send(Request::Check)),
            }
        }
    }

    /// Returns the leadership of a holder. The backend can lose a token while its holder still leads, so the largest
    /// one that was seen for the same owner value counts.
    fn peer_of(&self, holder: &Holder) -> Peer {
        let leader = self.leader.borrow();
        let known = leader.other.as_ref().filter(|known| known.owner == holder.owner);
        Peer { owner: holder.owner.clone(), token: holder.token.max(known.and_then(|known| known.token)) }
    }
}
