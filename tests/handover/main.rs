//! Tests of the proxy while the leader changes, with the real binary, real Redis nodes, and the ordinary servers and
//! clients in `tests/apps`.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod callers;
mod faults;
mod gate;
mod holding;
mod journal;
mod pod;
mod programs;
mod repeated;
mod service;
mod termination;
mod wrapper;
