//! The examples of docs/guides/fencing.md. A leader is stopped between its decision and its write, a new leader writes,
//! and the old leader's write is rejected when it resumes.

use std::process::Command;

use rustix::process::Signal;

use test_support::{
    Flavour, LONG, Port, Postgres, Process, Server, ServerOptions, Servers, assert_safe, boot_ms, eventually, example,
    figure, get, wait_until,
};

/// The time between a leader's decision and its write, in seconds. It is long enough to stop the process in between.
const WRITE_DELAY: &str = "0.5";

fn token_of(line: &str) -> u64 {
    line.split_whitespace().find_map(|word| word.parse().ok()).unwrap_or_else(|| panic!("no token: {line}"))
}

fn printed_tokens(process: &Process, words: &str) -> Vec<u64> {
    let lines = process.stdout().into_iter().map(|line| line.text);
    lines.filter(|line| line.starts_with(words)).map(|line| token_of(&line)).collect()
}

/// Runs the scenario with two copies of a program. `writer` returns the command for an identity, and `state` reads the
/// stored balance and token.
fn late_write_is_rejected(name: &str, writer: impl Fn(&str) -> Command, state: impl Fn() -> (i64, u64)) {
    let a = Process::start("a", writer("a"));
    wait_until("a has written", LONG, || !printed_tokens(&a, "written").is_empty());
    // Stop `a` after it has decided to write, and before it writes.
    let count = printed_tokens(&a, "thinking").len();
    wait_until("a prepares another write", LONG, || printed_tokens(&a, "thinking").len() > count);
    a.freeze();
    let stopped = boot_ms();
    let old = *printed_tokens(&a, "thinking").last().unwrap();
    // After a stall of the host, `a` may also have written in an earlier leadership.
    let writes_with_old_token = || printed_tokens(&a, "written").iter().filter(|token| **token == old).count();
    let written = writes_with_old_token();
    // If `b` started earlier, it could take over during a stall of the host, and `a` would never prepare that write.
    let b = Process::start("b", writer("b"));
    wait_until("b has written", LONG, || !printed_tokens(&b, "written").is_empty());
    let new = printed_tokens(&b, "written")[0];
    assert_safe!(new > old, "token {new} came after {old}");
    // Stop `b`, so that any further change comes from `a`.
    b.freeze();
    let before = state();
    a.signal(Signal::CONT);
    let rejected = eventually("a's late write is rejected", LONG, || {
        assert_safe!(state().1 >= new, "{name} accepted token {old} after token {new}");
        printed_tokens(&a, "refused").first().copied()
    });
    let late = boot_ms() - stopped;
    assert_eq!(rejected, old);
    assert_safe!(writes_with_old_token() == written, "a late write with token {old} was accepted");
    // `a` may lead again with a larger token, but must not write with the old one.
    let after = state();
    assert_safe!(after.1 > before.1 || after == before, "a late write changed {before:?} to {after:?}");
    figure(
        &format!("fencing, {name}"),
        &format!("token {old} wrote {late} ms late, after token {new} had written, and was rejected"),
    );
    b.signal(Signal::CONT);
    for process in [&a, &b] {
        process.signal(Signal::INT);
        assert_eq!(process.wait_exit(LONG), 0);
    }
}

#[test]
#[ignore = "needs postgresql"]
fn a_late_write_to_postgres_is_rejected() {
    let (nodes, database) = (Servers::start(3), Postgres::start());
    let writer = |who: &str| {
        let mut command = example("fencing_postgres");
        command.args([&nodes.urls().join(","), who, &database.connection(), WRITE_DELAY]);
        command
    };
    let state = || {
        let row = database.query("SELECT balance, token FROM account WHERE name = 'main'");
        let (balance, token) = row.split_once('|').unwrap();
        (balance.parse().unwrap(), token.parse().unwrap())
    };
    late_write_is_rejected("PostgreSQL", writer, state);
}

#[test]
#[ignore = "needs redis"]
fn a_late_write_to_redis_is_rejected() {
    let (nodes, data) = (Servers::start(3), Server::start(Flavour::Redis70, ServerOptions::new()));
    let writer = |who: &str| {
        let mut command = example("fencing_redis");
        command.args([&nodes.urls().join(","), who, &data.url(), WRITE_DELAY]);
        command
    };
    let state = || {
        let read = |key: &str| data.cli(&["GET", key]).text();
        (read("{account}").parse().unwrap_or(0), read("{account}:token").parse().unwrap_or(0))
    };
    late_write_is_rejected("Redis", writer, state);
}

#[test]
#[ignore = "needs redis"]
fn a_late_write_over_http_is_rejected() {
    let (nodes, port) = (Servers::start(3), Port::claim());
    let mut serve = example("fencing_http");
    serve.args(["serve", &port.address()]);
    let service = Process::start("service", serve);
    wait_until("it serves", LONG, || service.stdout().iter().any(|line| line.text == "serving"));
    let writer = |who: &str| {
        let mut command = example("fencing_http");
        command.args([
            "write",
            &nodes.urls().join(","),
            who,
            &format!("http://{}/account", port.address()),
            WRITE_DELAY,
        ]);
        command
    };
    let state = || {
        let body = get(&port.address(), "/account").unwrap().body;
        let (balance, token) = body.trim().split_once(' ').unwrap();
        (balance.parse().unwrap(), token.parse().unwrap())
    };
    late_write_is_rejected("HTTP", writer, state);
}

#[test]
#[ignore = "needs redis"]
fn the_example_of_an_elector_hands_over() {
    let nodes = Servers::start(3);
    let start = |who: &str| {
        let mut command = example("elector");
        command.args([&nodes.urls().join(","), who, "1"]);
        Process::start(who, command)
    };
    let a = start("a");
    wait_until("a works", LONG, || !printed_tokens(&a, "working").is_empty());
    let b = start("b");
    wait_until("b has started", LONG, || !b.stdout().is_empty());
    a.signal(Signal::INT);
    assert_eq!(a.wait_exit(LONG), 0);
    assert_eq!(printed_tokens(&a, "stopped"), printed_tokens(&a, "leading"));
    wait_until("b works", LONG, || !printed_tokens(&b, "working").is_empty());
    let (old, new) = (printed_tokens(&a, "leading"), printed_tokens(&b, "leading"));
    assert_safe!(new > old, "tokens {new:?} came after {old:?}");
    b.signal(Signal::INT);
    assert_eq!(b.wait_exit(LONG), 0);
}
