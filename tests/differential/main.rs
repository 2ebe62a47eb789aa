//! Tests that clients and apps cannot tell the proxy from a direct connection while the leader stays the same, or
//! changes after the app has finished. They use the real binary, a real Redis node, and real nginx, Node.js, Go and
//! Python servers. `keep_alive` tests the advice for those servers without the proxy.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

// The fixtures of other test targets.
#[allow(dead_code, reason = "tests/proxy uses the rest")]
#[path = "../proxy/apps.rs"]
mod apps;
#[allow(dead_code, reason = "tests/proxy uses the rest")]
#[path = "../proxy/frame.rs"]
mod frame;
#[allow(dead_code, reason = "tests/handover uses the rest")]
#[path = "../handover/programs.rs"]
mod programs;

// The fixtures of this one.
mod body_reader;
mod client;
mod exchange;
mod excused;
mod generator;
mod load;
mod namespace;
mod nginx;
mod routes;
mod scripted;
mod servers;
mod transfer;
mod transfer_app;
mod transfer_client;

// The tests.
mod app_connections;
mod backpressure;
mod comparison;
mod early_responses;
mod endings;
mod heads;
mod keep_alive;
mod last_bytes;
mod ports;
mod reverse_proxy;
mod unread_responses;
