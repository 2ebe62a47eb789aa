//! Pipelined commands on a connection that no lock uses yet.

use redis::{Cmd, Value};

use crate::backend::redis::error::{self, Failure};
use crate::backend::redis::node::credentials::Credentials;
use crate::backend::redis::node::wire::Wire;
use redleader_core::reply::Kind;

/// Commands that are sent together.
#[derive(Default)]
pub(crate) struct Batch {
    names: Vec<&'static str>,
    bytes: Vec<u8>,
}

impl Batch {
    /// Creates a batch that starts with AUTH if there are credentials.
    pub(crate) fn login(credentials: &Credentials) -> Self {
        let mut batch = Self::default();
        if let Some(args) = credentials.auth() {
            batch.add("AUTH", &args);
        }
        batch
    }

    pub(crate) fn add(&mut self, name: &'static str, args: &[&str]) {
        self.names.push(name);
        self.bytes.extend(command(name, args).get_packed_command());
    }

    pub(crate) fn add_script(&mut self, eval: &Cmd) {
        self.names.push("EVAL");
        self.bytes.extend(eval.get_packed_command());
    }

    /// Sends the batch and reads one reply per command. If the server has sent a reason for closing the connection,
    /// that reason is reported instead of the write error.
    pub(crate) async fn send(self, wire: &mut Wire) -> Result<Vec<Value>, Failure> {
        let written = wire.send(&self.bytes).await;

        let mut replies = Vec::with_capacity(self.names.len());
        for at in 0..self.names.len() {
            match wire.value().await {
                Ok(reply) => replies.push(reply),
                Err(error) => {
                    // A server at `maxclients` sends one error and closes the connection.
                    if let Some(Value::ServerError(error)) = replies.first() {
                        return Err(Failure::of_command(self.names[0], error));
                    }
                    if wire.wants_tls() {
                        return Err(Failure::new(Kind::Tls, "the server wants TLS: use rediss://"));
                    }

                    let kind = error::classify_client(&error);
                    let is_tls = kind.general() == Kind::Tls;
                    let cause = match written {
                        // A reply in another protocol may echo the request, including the password.
                        _ if !error.is_io_error() => "the answer is not the Redis protocol".to_owned(),
                        Err(error) if !is_tls => error.to_string(),
                        Ok(()) | Err(_) => error.to_string(),
                    };

                    // A TLS error shows that TLS is already in use, so the hint would be wrong.
                    let is_silent = replies.is_empty() && !is_tls;
                    let hint = if is_silent { " (if the server speaks TLS, use rediss://)" } else { "" };

                    // List all unanswered commands, because any of them may have made a proxy close the connection.
                    let mut after: Vec<&str> = self.names[at..].to_vec();
                    after.dedup();
                    return Err(Failure::new(kind, format!("after {}: {cause}{hint}", after.join(", "))));
                }
            }
        }
        Ok(replies)
    }
}

/// Sends one command, and reads its reply.
pub(crate) async fn call(wire: &mut Wire, name: &'static str, args: &[&str]) -> Result<Value, Failure> {
    let mut batch = Batch::default();
    batch.add(name, args);
    batch.send(wire).await?.pop().ok_or_else(unanswered)
}

pub(crate) fn command(name: &str, args: &[&str]) -> Cmd {
    let mut cmd = redis::cmd(name);
    cmd.arg(args);
    cmd
}

/// Returns the reply to the command `name`, or a failure if the reply is an error.
pub(crate) fn accepted<'a>(name: &str, reply: &'a Value) -> Result<&'a Value, Failure> {
    if let Value::ServerError(error) = reply { Err(Failure::of_command(name, error)) } else { Ok(reply) }
}

pub(crate) fn text<'a>(name: &str, reply: &'a Value) -> Result<&'a str, Failure> {
    let no_text = || Failure::new(Kind::Protocol, format!("{name} is not answered with a text"));
    let Value::BulkString(bytes) = accepted(name, reply)? else { return Err(no_text()) };
    std::str::from_utf8(bytes).map_err(|_| no_text())
}

pub(crate) fn expect_ok(name: &str, reply: &Value) -> Result<(), Failure> {
    let is_ok = *accepted(name, reply)? == Value::Okay;
    is_ok.ok_or_else(|| Failure::new(Kind::Protocol, format!("{name} is not answered with OK")))
}

pub(crate) fn unanswered() -> Failure {
    Failure::new(Kind::Protocol, "the server left commands unanswered")
}
