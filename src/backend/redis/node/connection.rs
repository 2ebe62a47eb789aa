//! One RESP connection: encodes requests, and matches the server's values to them.
//!
//! A script is resent if the server needs its source, or if it found the marker of another server run and may now
//! replace it. If scripts may not call INFO, the client sends INFO before and after each script to identify the server
//! (protocol rule 2).

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use redis::Value;
use tokio::io::AsyncWrite;

use super::handshake::{Info, RunSource, Server, ServerIdentity, command, info_text};
use super::publish::{self, Publication, Receipt};
use super::request::{ErrorDetail, Requester, Tag};
use super::wire::Wire;
use crate::backend::redis::error::{self, Failure};
use crate::backend::redis::plain;
use crate::backend::redis::script;
use crate::backend::redis::script::Scripts;
use crate::clock::Moment;
use redleader_core::link::{ConnectionId, Link, Response};
use redleader_core::reply::{Op, Operation, Outcome, Step};

/// Capacity in bytes to which the write buffer shrinks after a burst.
const IDLE_CAPACITY: usize = 64 * 1024;

/// An open connection.
pub(super) struct Connection {
    pub(super) id: ConnectionId,
    server: Server,
    wire: Wire,
    buffer: Vec<u8>,
    /// Number of bytes of `buffer` that have been written to the socket.
    written: usize,
    /// The outstanding replies, oldest first.
    expected: VecDeque<ReplyLayout>,
    /// The receipts of the outstanding PUBLISH commands, oldest first.
    receipts: VecDeque<Receipt>,
    /// The values received so far for the oldest outstanding reply.
    values: Vec<Value>,
    /// Number of completed replies.
    answered: u64,
    /// False once the server has rejected PUBSUB NUMSUB.
    may_count_subscribers: bool,
    /// False once the server has rejected EVALSHA.
    can_use_evalsha: bool,
    /// The state of each [`Op`]'s script in the server's cache.
    scripts: [ScriptState; Op::ALL.len()],
    /// Time of the next identity check; `None` unless a failover is likely.
    check_at: Option<Moment>,
    /// Time of the next check of the eviction policy.
    policy_at: Moment,
}

/// The evidence from this connection that the server has cached the script of an operation.
#[derive(Clone, Copy, Default)]
struct ScriptState {
    /// True if the server has run the plain lock's script.
    has_run_plain: bool,
    /// The number of replies that precede the reply to the last EVAL.
    last_eval_at: u64,
}

/// The result of reading one value from the server.
pub(super) enum Incoming {
    /// The reply to the oldest request.
    Answer(Response<Tag>, ErrorDetail),
    /// The server differs from the one in the handshake. Contains its reply to the oldest request, if any.
    OtherServer(Option<Response<Tag>>),
    /// True if the server may evict keys.
    Evicts(bool),
    /// A value that only shows that the server is alive.
    Other,
    Closed(Failure),
}

/// The command with which a script is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ScriptForm {
    /// EVALSHA, which is retried with EVAL after a NOSCRIPT.
    Hash,
    /// EVAL, which also loads the script for later requests.
    Source,
    /// EVAL for a plain extend that may create the key. After a NOSCRIPT, a later release could overtake the retry,
    /// which would then set the key again. Other requests do not rely on it to load their script.
    SourceToKeepOrder,
}

/// The layout of an expected reply.
#[derive(Clone, Copy)]
enum ReplyLayout {
    Command {
        with_source: bool,
    },
    /// A script between two identity checks.
    Bracketed {
        with_source: bool,
    },
    Survey {
        values: u8,
    },
    /// An identity check.
    Check,
    /// The `memory` section of INFO.
    Policy,
    /// The number of subscribers that a message reached.
    Published,
}

impl ReplyLayout {
    /// Returns the number of values in a complete reply.
    fn value_count(self) -> usize {
        match self {
            Self::Command { .. } | Self::Policy | Self::Published => 1,
            Self::Bracketed { .. } => IDENTITY_VALUES + 1 + IDENTITY_VALUES,
            Self::Survey { values } => values.into(),
            Self::Check => IDENTITY_VALUES,
        }
    }
}

/// The complete reply to a request of the link.
struct RawAnswer {
    value: Value,
    /// True if the request named its script by the hash, which the server may not know.
    was_by_hash: bool,
    /// False if an identity check around the request did not show the server from the handshake.
    is_same_server: bool,
}

/// Number of values in an identity check.
const IDENTITY_VALUES: usize = ServerIdentity::INFO_SECTIONS.len();

impl Connection {
    /// Wraps a connection after its handshake. `interval` is the extend interval.
    pub(super) fn new(now: Moment, id: ConnectionId, wire: Wire, server: Server, interval: Duration) -> Self {
        Self {
            id,
            wire,
            buffer: Vec::new(),
            written: 0,
            expected: VecDeque::new(),
            receipts: VecDeque::new(),
            values: Vec::new(),
            answered: 0,
            may_count_subscribers: true,
            can_use_evalsha: true,
            scripts: Default::default(),
            check_at: server.polls_identity.then(|| now + interval),
            policy_at: now + policy_interval(interval),
            server,
        }
    }

    /// Chooses between EVALSHA and EVAL for a request.
    fn script_form(&self, what: &Operation, tag: &Tag, is_replaced: bool) -> ScriptForm {
        let op = what.op();
        let plain_step = if let Operation::Plain(plain) = what { Some(plain.step) } else { None };
        let script = self.scripts[op as usize];
        let is_first_plain = plain_step.is_some() && !script.has_run_plain;
        let may_be_uncached = tag.with_source || is_first_plain;

        // A release often follows a request that hangs, and a replaced connection is about to be closed. In both cases
        // a NOSCRIPT would come too late for a retry.
        let is_first_release = op == Op::Release && script.last_eval_at == 0;
        let cannot_retry = is_first_release || is_replaced;

        if !self.can_use_evalsha || may_be_uncached || cannot_retry {
            ScriptForm::Source
        } else if matches!(plain_step, Some(Step::Extend { or_create: true, .. })) {
            ScriptForm::SourceToKeepOrder
        } else {
            ScriptForm::Hash
        }
    }

    /// Buffers a request. `is_replaced` is true if the node already has a newer connection, or is waiting for one.
    pub(super) fn write(&mut self, what: &Operation, tag: &Tag, is_replaced: bool) {
        let form = self.script_form(what, tag, is_replaced);
        let with_source = form == ScriptForm::Source;

        let layout = match (what, &tag.requester) {
            (Operation::Plain(step), _) => {
                plain::command(step, form != ScriptForm::Hash).write_packed_command(&mut self.buffer);
                ReplyLayout::Command { with_source }
            }
            (_, Requester::Lock(_, scripts)) => self.write_script(what, scripts, with_source, tag.may_mark),
            (_, Requester::Plain(_)) => unreachable!("a plain lock has only plain operations"),
        };

        if with_source {
            self.scripts[what.op() as usize].last_eval_at = self.answered + self.expected.len() as u64;
        }

        self.expected.push_back(layout);
    }

    fn write_script(&mut self, what: &Operation, scripts: &Scripts, with_source: bool, may_mark: bool) -> ReplyLayout {
        let run = self.server.run_source.argument(&self.server.identity, may_mark);
        let Some(call) = scripts.call(what, &run) else {
            let survey = scripts.survey(self.may_count_subscribers);
            self.buffer.extend(survey.get_packed_pipeline());
            return ReplyLayout::Survey { values: u8::try_from(survey.len()).unwrap_or(u8::MAX) };
        };

        let script = if with_source { call.whole() } else { call.by_sha() };
        // A release is not a vote, so it needs no identity check.
        if self.server.run_source != RunSource::Argument || what.op() == Op::Release {
            script.write_packed_command(&mut self.buffer);
            return ReplyLayout::Command { with_source };
        }

        // The script cannot identify the server, so its vote needs the same identity before and after it (rule 2).
        self.write_info(&ServerIdentity::INFO_SECTIONS);
        script.write_packed_command(&mut self.buffer);
        self.write_info(&ServerIdentity::INFO_SECTIONS);
        ReplyLayout::Bracketed { with_source }
    }

    /// Buffers a PUBLISH. Its reply goes to its receipt, and is no concern of the link.
    pub(super) fn publish(&mut self, publication: Publication) {
        publication.command.write_packed_command(&mut self.buffer);
        self.expected.push_back(ReplyLayout::Published);
        self.receipts.push_back(publication.receipt);
    }

    fn write_info(&mut self, sections: &[&str]) {
        for section in sections {
            command("INFO", &[section]).write_packed_command(&mut self.buffer);
        }
    }

    /// Sends the periodic checks of the server's identity and, for elections only, of its eviction policy.
    pub(super) fn handle_timeout(&mut self, now: Moment, interval: Duration, has_elections: bool) {
        if self.check_at.is_some_and(|at| at <= now) {
            self.check_at = Some(now + interval);
            self.write_info(&ServerIdentity::INFO_SECTIONS);
            self.expected.push_back(ReplyLayout::Check);
        }

        if self.policy_at <= now {
            self.policy_at = now + policy_interval(interval);
            if has_elections {
                self.write_info(&["memory"]);
                self.expected.push_back(ReplyLayout::Policy);
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Moment {
        self.check_at.map_or(self.policy_at, |at| at.min(self.policy_at))
    }

    /// Writes as much of the buffer as the socket accepts.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.buffer.len() {
            let rest = &self.buffer[self.written..];
            match ready!(Pin::new(&mut self.wire.stream).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                wrote => self.written += wrote,
            }
        }

        if self.written > 0 {
            ready!(Pin::new(&mut self.wire.stream).poll_flush(cx))?;
            self.written = 0;
            self.buffer.clear();
            self.buffer.shrink_to(IDLE_CAPACITY);
        }

        Poll::Ready(Ok(()))
    }

    /// Reads one value, and matches it to the oldest request in `link`.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>, link: &Link<Tag>) -> Poll<Incoming> {
        let incoming = match ready!(self.wire.poll_value(cx)) {
            Ok(value) => self.handle_value(value, link),
            Err(error) => Incoming::Closed(Failure::from_client(&error)),
        };
        Poll::Ready(incoming)
    }

    /// Adds a value to the oldest outstanding reply, and handles that reply if it is complete.
    fn handle_value(&mut self, value: Value, link: &Link<Tag>) -> Incoming {
        let Some(&layout) = self.expected.front() else {
            // An unsolicited error is the server's reason for closing the connection.
            let Value::ServerError(error) = value else { return Incoming::Other };
            return Incoming::Closed(Failure::from_server(&error));
        };

        self.values.push(value);
        if self.values.len() != layout.value_count() {
            return Incoming::Other;
        }

        self.expected.pop_front();
        self.answered += 1;
        self.handle_reply(layout, link)
    }

    /// Consumes the values of a complete reply.
    fn handle_reply(&mut self, layout: ReplyLayout, link: &Link<Tag>) -> Incoming {
        match layout {
            ReplyLayout::Command { with_source } => {
                let value = self.values.remove(0);
                self.handle_answer(&RawAnswer { value, was_by_hash: !with_source, is_same_server: true }, link)
            }
            ReplyLayout::Bracketed { with_source } => {
                let value = self.values.remove(IDENTITY_VALUES);
                let is_same_server = self.confirm_server();
                self.handle_answer(&RawAnswer { value, was_by_hash: !with_source, is_same_server }, link)
            }
            ReplyLayout::Survey { .. } => {
                let value = Value::Array(std::mem::take(&mut self.values));
                self.handle_answer(&RawAnswer { value, was_by_hash: false, is_same_server: true }, link)
            }
            ReplyLayout::Check => {
                let is_same_server = self.confirm_server();
                if is_same_server { Incoming::Other } else { Incoming::OtherServer(None) }
            }
            ReplyLayout::Policy => match info_text(&self.values.remove(0)) {
                Ok(text) => Incoming::Evicts(Info(text).evicts()),
                // The policy only causes a warning, so the last known one stands if the server does not show it.
                Err(_) => Incoming::Other,
            },
            ReplyLayout::Published => {
                let subscribers = publish::subscribers(self.values.remove(0));
                if let Some(receipt) = self.receipts.pop_front() {
                    // An error means that the publisher has stopped waiting, and has logged its timeout.
                    let _ = receipt.send(subscribers);
                }
                Incoming::Other
            }
        }
    }

    /// Matches an answer to the oldest request in `link`, which is then either done or resent.
    fn handle_answer(&mut self, answer: &RawAnswer, link: &Link<Tag>) -> Incoming {
        let Some((what, tag)) = link.oldest(self.id) else { return Incoming::Other };

        let response = match self.retry_tag(what, tag, answer) {
            Some(tag) => Response::Again(tag),
            None => Response::Done(self.finish(what, &answer.value)),
        };
        if !answer.is_same_server {
            return Incoming::OtherServer(Some(response));
        }

        let detail = match response {
            Response::Done(Outcome::Failed(kind)) => {
                Some(Arc::new(Failure::new(kind, script::error_detail(what, &answer.value))))
            }
            Response::Done(_) | Response::Again(_) => None,
        };
        Incoming::Answer(response, detail)
    }

    /// Consumes the values of identity checks. Returns true if all of them show the server from the handshake.
    fn confirm_server(&mut self) -> bool {
        std::mem::take(&mut self.values).chunks(IDENTITY_VALUES).all(|check| {
            let [server, replication] = check else { return false };
            let Ok(server) = info_text(server) else { return false };
            let Ok(replication) = info_text(replication) else { return false };
            self.server.identity.confirm(&Info(server), &Info(replication))
        })
    }

    /// Returns the tag with which to resend a request, or `None` if the reply is final.
    fn retry_tag(&mut self, what: &Operation, tag: &Tag, answer: &RawAnswer) -> Option<Tag> {
        let is_evalsha_rejected = answer.was_by_hash && error::is_evalsha_rejected(&answer.value);
        if is_evalsha_rejected {
            self.can_use_evalsha = false;
        }

        let is_uncached = answer.was_by_hash && error::is_unknown_script(&answer.value);
        if is_evalsha_rejected || is_uncached {
            let script = &mut self.scripts[what.op() as usize];
            script.has_run_plain = false;

            // If thousands of locks get NOSCRIPT at once, only one of them needs to send the source.
            let is_source_in_flight = script.last_eval_at >= self.answered;
            return Some(Tag { with_source: !is_source_in_flight, ..tag.clone() });
        }

        // The link resends this only if the identity checks have matched, so the script may then write the marker.
        if !tag.may_mark && script::found_other_marker(what, &answer.value) {
            return Some(Tag { may_mark: true, ..tag.clone() });
        }

        None
    }

    /// Parses a final answer, and records what it shows about the server.
    fn finish(&mut self, what: &Operation, answer: &Value) -> Outcome {
        if let Operation::Plain(step) = what {
            if plain::is_script(step) && matches!(answer, Value::Int(_)) {
                self.scripts[what.op() as usize].has_run_plain = true;
            }
            return plain::outcome(step, self.server.run, answer);
        }

        let outcome = script::outcome(what, answer);
        if matches!(outcome, Outcome::Survey { subscribers: None, .. }) {
            self.may_count_subscribers = false;
        }
        outcome
    }
}

/// Returns the interval between checks of the eviction policy, which rarely changes.
fn policy_interval(interval: Duration) -> Duration {
    interval.saturating_mul(30).clamp(Duration::from_secs(5), Duration::from_secs(60))
}
