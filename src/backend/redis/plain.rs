//! Commands and replies of plain (Redsync) locks.
//!
//! A plain lock is one key with the holder's value and an expiry. The format is that of go-redsync v4, so Go and Rust
//! holders exclude each other.

use std::sync::LazyLock;

use redis::{Cmd, Value};

use crate::backend::redis::error;
use crate::backend::redis::script::Script;
use crate::clock::millis;
use redleader_core::reply::{Found, Kind, Outcome, Plain, RunId, Step};

static EXTEND: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("script/plain_extend.lua")));
static RELEASE: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("script/plain_release.lua")));

/// Builds the command for an operation. A script is sent with EVAL if `with_source` is set, and otherwise with EVALSHA.
pub(super) fn command(plain: &Plain, with_source: bool) -> Cmd {
    let key = &*plain.key;
    let value = plain.value.as_str();

    match plain.step {
        Step::Acquire { ttl } => {
            let mut cmd = redis::cmd("SET");
            cmd.arg(key).arg(value).arg("NX").arg("PX").arg(millis(ttl));
            cmd
        }
        Step::Extend { ttl, or_create } => {
            let mut cmd = script(&EXTEND, with_source, key, value);
            cmd.arg(millis(ttl)).arg(u8::from(or_create));
            cmd
        }
        Step::Release => script(&RELEASE, with_source, key, value),
        Step::Compare => {
            let mut cmd = redis::cmd("GET");
            cmd.arg(key);
            cmd
        }
    }
}

/// Returns true if the operation runs a script.
pub(super) const fn is_script(plain: &Plain) -> bool {
    matches!(plain.step, Step::Extend { .. } | Step::Release)
}

fn script(script: &Script, with_source: bool, key: &str, value: &str) -> Cmd {
    let mut cmd = redis::cmd(if with_source { "EVAL" } else { "EVALSHA" });
    cmd.arg(if with_source { script.text } else { &script.sha }).arg(1).arg(key).arg(value);
    cmd
}

/// Parses the reply to an operation. An unexpected reply is [`Kind::Protocol`], never a success.
pub(super) fn outcome(plain: &Plain, run: RunId, reply: &Value) -> Outcome {
    if let Value::ServerError(error) = reply {
        return Outcome::Failed(error::classify(&error::text(error)));
    }
    match found(plain, reply) {
        Some(found) => Outcome::Plain { found, run },
        None => Outcome::Failed(Kind::Protocol),
    }
}

fn found(plain: &Plain, reply: &Value) -> Option<Found> {
    match (plain.step, reply) {
        (Step::Acquire { .. }, Value::Okay) => Some(Found::Ours),
        (Step::Acquire { .. }, Value::Nil) => Some(Found::Other),
        (Step::Extend { .. } | Step::Release, Value::Int(1)) => Some(Found::Ours),
        (Step::Extend { .. } | Step::Release, Value::Int(0)) => Some(Found::Other),
        (Step::Extend { .. } | Step::Release, Value::Int(-1)) | (Step::Compare, Value::Nil) => Some(Found::Absent),
        (Step::Compare, Value::BulkString(bytes)) if bytes == plain.value.as_str().as_bytes() => Some(Found::Ours),
        (Step::Compare, Value::BulkString(_)) => Some(Found::Other),
        (Step::Acquire { .. } | Step::Extend { .. } | Step::Release | Step::Compare, _) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use redleader_core::name::Owner;

    #[test]
    fn each_step_accepts_only_its_own_replies() {
        let ttl = Duration::from_secs(8);
        let bulk = |text: &str| Value::BulkString(text.as_bytes().to_vec());
        let acquire = Step::Acquire { ttl };
        let extend = Step::Extend { ttl, or_create: false };
        for (step, reply, expected) in [
            (acquire, Value::Okay, Some(Found::Ours)),
            (acquire, Value::Nil, Some(Found::Other)),
            (acquire, Value::Int(1), None),
            (acquire, bulk("OK"), None),
            (extend, Value::Int(1), Some(Found::Ours)),
            (extend, Value::Int(0), Some(Found::Other)),
            (extend, Value::Int(-1), Some(Found::Absent)),
            (extend, Value::Int(2), None),
            (extend, Value::Nil, None),
            (Step::Release, Value::Int(1), Some(Found::Ours)),
            (Step::Release, Value::Okay, None),
            (Step::Compare, bulk("v"), Some(Found::Ours)),
            (Step::Compare, bulk("w"), Some(Found::Other)),
            (Step::Compare, Value::Nil, Some(Found::Absent)),
            (Step::Compare, Value::Int(1), None),
        ] {
            let plain = Plain { key: "k".into(), value: Owner::found("v"), step };
            let expected = match expected {
                Some(found) => Outcome::Plain { found, run: RunId(7) },
                None => Outcome::Failed(Kind::Protocol),
            };
            assert_eq!(outcome(&plain, RunId(7), &reply), expected, "{step:?} {reply:?}");
        }
    }
}
