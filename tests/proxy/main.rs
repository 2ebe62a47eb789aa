//! Tests of the proxy's protocols, limits and settings, with the real binary, real Redis nodes and a real Go server.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod app_address;
mod apps;
mod diagnostics;
#[allow(dead_code, reason = "some of it is only for tests/handover")]
mod frame;
mod http2_frames;
mod limits;
mod malformed;
mod mismatched_ports;
mod peer_port;
mod pods;
mod reporting;
mod requests;
mod responses;
mod reuse;
mod settings;
mod slow_downloads;
mod streams;
