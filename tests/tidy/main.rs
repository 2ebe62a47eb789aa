//! Automated checks of the repository's conventions.

#![allow(unreachable_pub, clippy::unwrap_used, reason = "a test may panic, and nothing here is an API")]

mod application;
mod imports;
mod other_systems;
mod packages;
mod rules;
mod source;
mod suites;
