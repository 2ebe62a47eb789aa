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
    /// For each [`Op`], true if the server has run the plain lock's script on this connection.
    has_plain_script: [bool; Op::ALL.len()],
    /// For each [`Op`], the number of replies that precede the reply to the last EVAL.
    last_eval_at: [u64; Op::ALL.len()],
    /// Time of the next identity check; `None` unless a failover is likely.
    check_at: Option<Moment>,
    /// Time of the next check of the eviction policy.
    policy_at: Moment,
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
            has_plain_script: Default::default(),
            last_eval_at: Default::default(),
            check_at: server.polls_identity.then(|| now + interval),
            policy_at: now + policy_interval(interval),
            server,
        }
    }

    /// Chooses between EVALSHA and EVAL for a request.
    fn script_form(&self, what: &Operation, tag: &Tag, is_replaced: bool) -> ScriptForm {
        let op = what.op();
        let plain_step = if let Operation::Plain(plain) = what { Some(plain.step) } else { None };
        let may_be_uncached = tag.with_source || plain_step.is_some() && !self.has_plain_script[op as usize];
        // A release often follows a request that hangs, and a replaced connection is about to be closed. In both cases
        // a NOSCRIPT would come too late for a retry.
        let is_first_release = op == Op::Release && self.last_eval_at[op as usize] == 0;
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
            self.last_eval_at[what.op() as usize] = self.answered + self.expected.len() as u64;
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
            match ready!(Pin::new(&mut self.wire.stream).poll_write(cx, &self.buffer[self.written..]))? {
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
        Poll::Ready(match (ready!(self.wire.poll_value(cx)), self.expected.front()) {
            (Ok(value), Some(&layout)) => self.handle_value(layout, value, link).unwrap_or(Incoming::Other),
            // An unsolicited error is the server's reason for closing the connection.
            (Ok(Value::ServerError(error)), None) => Incoming::Closed(Failure::from_server(&error)),
            (Ok(_), None) => Incoming::Other,
            (Err(error), _) => Incoming::Closed(Failure::from_client(&error)),
        })
    }

    fn handle_value(&mut self, layout: ReplyLayout, value: Value, link: &Link<Tag>) -> Option<Incoming> {
        self.values.push(value);
        let complete = match layout {
            ReplyLayout::Command { .. } | ReplyLayout::Policy | ReplyLayout::Published => 1,
            ReplyLayout::Bracketed { .. } => IDENTITY_VALUES + 1 + IDENTITY_VALUES,
            ReplyLayout::Survey { values } => values.into(),
            ReplyLayout::Check => IDENTITY_VALUES,
        };
        self.expected.pop_front_if(|_| self.values.len() == complete)?;
        self.answered += 1;
        let (answer, with_source, is_same_server) = match layout {
            ReplyLayout::Command { with_source } => (self.values.pop()?, with_source, true),
            ReplyLayout::Bracketed { with_source } => {
                (self.values.remove(IDENTITY_VALUES), with_source, self.confirm_server())
            }
            ReplyLayout::Survey { .. } => (Value::Array(std::mem::take(&mut self.values)), true, true),
            ReplyLayout::Check => return (!self.confirm_server()).then_some(Incoming::OtherServer(None)),
            ReplyLayout::Policy => return Some(Incoming::Evicts(Info(info_text(&self.values.pop()?).ok()?).evicts())),
            ReplyLayout::Published => {
                // An error means that the publisher has stopped waiting, and has logged its timeout.
                let _ = self.receipts.pop_front()?.send(publish::subscribers(self.values.pop()?));
                return None;
            }
        };
        let (what, tag) = link.oldest(self.id)?;
        let (response, detail) = match self.retry_tag(what, tag, with_source, &answer) {
            Some(tag) => (Response::Again(tag), None),
            None => self.finish(what, &answer),
        };
        Some(if is_same_server { Incoming::Answer(response, detail) } else { Incoming::OtherServer(Some(response)) })
    }

    /// Consumes the values of identity checks. Returns true if all of them show the server from the handshake.
    fn confirm_server(&mut self) -> bool {
        std::mem::take(&mut self.values).chunks(IDENTITY_VALUES).all(|check| {
            let [server, replication] = check else { return false };
            let (Ok(server), Ok(replication)) = (info_text(server), info_text(replication)) else { return false };
            self.server.identity.confirm(&Info(server), &Info(replication))
        })
    }

    /// Returns the tag with which to resend a request, or `None` if the reply is final.
    fn retry_tag(&mut self, what: &Operation, tag: &Tag, had_source: bool, answer: &Value) -> Option<Tag> {
        let is_evalsha_rejected = !had_source && error::is_evalsha_rejected(answer);
        if is_evalsha_rejected || !had_source && error::is_unknown_script(answer) {
            self.can_use_evalsha &= !is_evalsha_rejected;
            self.has_plain_script[what.op() as usize] = false;
            // If thousands of locks get NOSCRIPT at once, only one of them needs to send the source.
            let is_source_in_flight = self.last_eval_at[what.op() as usize] >= self.answered;
            return Some(Tag { with_source: !is_source_in_flight, ..tag.clone() });
        }
        (!tag.may_mark && script::found_other_marker(what, answer)).then(|| Tag { may_mark: true, ..tag.clone() })
    }

    fn finish(&mut self, what: &Operation, answer: &Value) -> (Response<Tag>, ErrorDetail) {
        let outcome = if let Operation::Plain(step) = what {
            self.has_plain_script[what.op() as usize] |= plain::is_script(step) && matches!(answer, Value::Int(_));
            plain::outcome(step, self.server.run, answer)
        } else {
            script::outcome(what, answer)
        };
        self.may_count_subscribers &= !matches!(outcome, Outcome::Survey { subscribers: None, .. });
        let Outcome::Failed(kind) = outcome else { return (Response::Done(outcome), None) };
        (Response::Done(outcome), Some(Arc::new(Failure::new(kind, script::error_detail(what, answer)))))
    }
}

/// Returns the interval between checks of the eviction policy, which rarely changes.
fn policy_interval(interval: Duration) -> Duration {
    interval.saturating_mul(30).clamp(Duration::from_secs(5), Duration::from_secs(60))
}
