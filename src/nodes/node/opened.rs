//! What a connect leads to: a new connection, or the reason why there is none.

use tracing::debug;

use super::connection::Connection;
use super::handshake::Server;
use super::waiting::Due;
use super::{Around, Heard, Node};
use crate::clock::{self, Moment, millis};
use crate::nodes::error::Failure;
use crate::nodes::node::opening::Opened;
use crate::nodes::script::Scripts;
use redleader_core::reply::{Kind, NodeEvent, Op, Outcome};

impl Node {
    /// Starts to connect, unless it does already.
    pub(super) fn dial(&mut self, around: &Around) {
        if self.opening.is_busy() {
            return;
        }
        // The first questions name the keys of a lock, so that a missing right shows at once.
        let lock = around.locks.ids().next().and_then(|id| around.locks.get(id));
        let scripts = lock.map_or_else(Scripts::plain, |lock| lock.scripts.clone());
        self.opening.begin(self.settings.clone(), scripts);
    }

    /// When a lost connection is dialled again although nobody needs it.
    pub(super) fn redials_at(&self) -> Moment {
        self.opening.began() + self.settings.redial
    }

    pub(super) fn handle_opened(&mut self, around: &mut Around, opened: Opened) {
        let took = clock::now().since(self.opening.began());
        let (op, elapsed_ms) = (Op::Connect.as_str(), millis(took));
        let hidden = |server: &Server| server.hides_failover && !around.has_plain;
        let (wire, reached, server) = match opened {
            Ok((_, _, server)) if hidden(&server) => return self.handle_failed(around, unseen_failover(), elapsed_ms),
            Ok(opened) => opened,
            Err(failure) => return self.handle_failed(around, failure, elapsed_ms),
        };
        debug!(node = self.name, op, elapsed_ms, "connected");
        self.said = None;
        self.connections += 1;
        self.current = Some(Connection::new(self.connections, wire, &server));
        if server.is_watched {
            self.waiting.alarm(clock::now() + self.settings.redial, Due::Check(self.connections));
        }
        self.schedule_policy(self.connections);
        around.heard.push_back(Heard::Connected(self.index, took));
        let was_idle = std::mem::take(&mut self.ended_idle);
        let is_same = self.last_run.replace(server.run) == Some(server.run);
        if was_idle && !is_same {
            // The idle connection ended because of a restart, which has not been reported.
            self.tell(around, NodeEvent::Down { node: self.index, kind: Kind::Connect });
        }
        // A new connection for wake-ups is not needed if this one was just idle.
        self.reached.send_if_modified(|known| {
            let is_new = !was_idle || !is_same || known.as_ref() != Some(&reached);
            *known = Some(reached);
            is_new
        });
        if server.hides_failover {
            self.said = Some(unseen_failover());
            self.tell(around, NodeEvent::Down { node: self.index, kind: Kind::UnseenFailover });
        } else {
            let (node, run, replid, evicts) = (self.index, server.run, server.replid, server.evicts);
            self.tell(around, NodeEvent::Up { node, run, replid, evicts });
        }
        self.write_waiting(around);
    }

    /// Requests that have waited for the connection fail now, except a release whose own connection is still open. The
    /// next round connects again.
    fn handle_failed(&mut self, around: &mut Around, failure: Failure, elapsed_ms: u64) {
        let (kind, op) = (failure.kind, Op::Connect.as_str());
        debug!(node = self.name, op, kind = kind.as_str(), elapsed_ms, text = failure.text, "no connection");
        self.ended_idle = false;
        self.said = Some(failure);
        for ticket in self.waiting.tickets() {
            let is_carried = self.waiting.get(ticket).is_some_and(|pending| self.is_carried(pending));
            if let Some(pending) = (!is_carried).then(|| self.waiting.take(ticket)).flatten() {
                self.give_up(around, pending, Outcome::Failed(kind));
            }
        }
        self.tell(around, NodeEvent::Down { node: self.index, kind });
    }
}

fn unseen_failover() -> Failure {
    Failure::new(Kind::UnseenFailover, "INFO shows no master_replid")
}
