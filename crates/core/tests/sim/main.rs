//! A deterministic simulation of the real core and links. Candidates and nodes have separate clocks, the network drops,
//! delays and reorders messages, and processes crash, restart and lose data. A seed always produces the same history.
//!
//! `SEED=n make sim` replays one history.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::wildcard_enum_match_arm,
    clippy::too_many_lines,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod app;
mod candidate;
mod check;
mod contention;
mod event;
mod failure_modes;
mod fault;
mod lease;
mod moving_address;
mod other_locks;
mod priority;
mod profile;
mod readers;
mod replication;
mod run;
mod shared;
mod task;
mod trace;
mod wire;
mod world;
