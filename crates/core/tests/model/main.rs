//! A model checker that searches the smallest case exhaustively: three nodes, two candidates, messages that arrive late
//! or never, a node that restarts empty, a leader that resigns, and an app that withdraws its promise. It runs the
//! real core and links against the simulator's model of the Lua scripts.
//!
//! `make model` runs an optimised build. `cargo test -p model-checker` uses smaller bounds.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::wildcard_enum_match_arm,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod app;
mod search;
mod world;
