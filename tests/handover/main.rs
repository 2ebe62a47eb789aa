//! Tests of the proxy while the leader changes, with the real binary, real Redis nodes, and the ordinary servers and
//! clients in `tests/programs/apps`.
//!
//! `tests/e2e/cases/proxy/upgrade.rs` runs `rollout` on a Lease. That module and its imports therefore use `super`.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod abandoned;
mod callers;
mod check_output;
mod curl;
mod dead_app;
mod diagnosis;
mod drain;
mod etcd;
mod exit_on_failure;
mod failing_start;
mod fast_failover;
mod faults;
mod finishing;
mod forwarding;
mod gate;
mod grpc;
mod hold_limit;
mod holding;
mod hosts;
mod http2;
mod journal;
mod large_bodies;
mod liveness;
mod nodes;
mod pod;
mod programs;
mod readiness;
mod recovery;
mod repeated;
mod resends;
mod resets;
mod reused_address;
mod rollout;
mod service;
mod startup;
mod stop;
mod streams;
mod termination;
mod upgrade;
mod wrapper;
mod writes;
