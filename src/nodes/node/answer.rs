//! What becomes of an answer: the reply to whoever asked, or another form of the same request.

use redis::Value;
use tracing::debug;

use super::connection::{Answered, ConnectionId, Flight, Form};
use super::request::{Asker, Pending};
use super::{Around, Node, connection_of};
use crate::clock::{self, millis};
use crate::nodes::error::{self, Failure};
use crate::nodes::{plain, script};
use redleader_core::reply::{Kind, Operation, Outcome};

impl Node {
    pub(super) fn handle_answer(&mut self, around: &mut Around, id: ConnectionId, answered: Answered) {
        let Answered { serial, flight, reply } = answered;
        let Flight { asked, sent, form, .. } = flight;
        let (lane, pending) = (asked.lane(), asked.into_awaited());
        let Some(reply) = reply else {
            if let Some(pending) = pending {
                self.give_back(around, pending, sent, Kind::Connect);
            }
            return self.close(around, id, &replaced());
        };
        if let Some(pending) = pending {
            match self.next_form(around, (id, serial), &pending, form, &reply) {
                Some(form) => self.write(around, id, pending, form),
                None => self.finish(around, id, pending, sent, &reply),
            }
        } else {
            self.report_policy(around);
        }
        // Even if nobody waited for the answer any more, the next request of its lock did.
        if let Some((lock, _)) = lane {
            for ticket in self.waiting.tickets_of(lock) {
                self.write_ticket(around, ticket);
            }
        }
    }

    /// The form in which the request has to be written again, if it has.
    fn next_form(
        &mut self,
        around: &Around,
        (id, serial): (ConnectionId, u64),
        pending: &Pending,
        form: Form,
        reply: &Value,
    ) -> Option<Form> {
        let connection = connection_of(&mut self.current, &mut self.retired, id)?;
        if !form.is_whole {
            let takes_no_names = error::is_evalsha_refused(reply);
            connection.may_name_scripts &= !takes_no_names;
            if takes_no_names || error::is_unknown_script(reply) {
                connection.knows_plain.retain(|op| *op != pending.op());
                let is_whole = takes_no_names || !connection.is_taught_since(pending.op(), serial);
                return Some(Form { is_whole, ..form });
            }
        }
        let lock = match pending.asker {
            Asker::Lock(lock) => around.locks.get(lock),
            Asker::Plain(_) => {
                let is_script = matches!(&pending.ask.what, Operation::Plain(plain) if plain::is_script(plain));
                if is_script && form.is_whole && matches!(reply, Value::Int(_)) {
                    connection.knows_plain.push(pending.op());
                }
                return None;
            }
        };
        let is_over = pending.is_over(lock.and_then(|lock| lock.live));
        let may_mark = !form.marks && !is_over && script::found_other_marker(&pending.ask.what, reply);
        may_mark.then_some(Form { marks: true, ..form })
    }

    fn finish(&mut self, around: &mut Around, id: ConnectionId, pending: Pending, sent: clock::Moment, reply: &Value) {
        let Some(connection) = connection_of(&mut self.current, &mut self.retired, id) else { return };
        let outcome = if let Operation::Plain(step) = &pending.ask.what {
            plain::outcome(step, connection.run, reply)
        } else {
            script::outcome(&pending.ask.what, reply)
        };
        if let Outcome::Survey { subscribers: None, .. } = outcome {
            connection.may_count_subscribers = false;
        }
        let received = clock::now();
        let failed = if let Outcome::Failed(kind) = outcome { Some(kind) } else { None };
        let failed = failed.map(|kind| Failure::new(kind, script::said(&pending.ask.what, reply)));
        let op = pending.op().as_str();
        around.heard.push_back(pending.reply(self.index, sent, received, outcome));
        let Some(failure) = failed else { return };
        let (kind, elapsed_ms) = (failure.kind, millis(received.since(sent)));
        debug!(node = self.name, op, kind = kind.as_str(), elapsed_ms, text = failure.text, "no vote");
        self.said = Some(failure.clone());
        if error::needs_new_connection(kind) {
            self.close(around, id, &failure);
        }
    }
}

/// A different server may have forgotten the lock.
fn replaced() -> Failure {
    Failure::new(Kind::Connect, "another server answers on this connection than before, as after a fail-over")
}
