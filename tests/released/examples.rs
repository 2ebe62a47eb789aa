//! The examples of the last release, as modules. `main.rs` takes them from the Git history, and builds this target.

#![allow(
    unused,
    clippy::wildcard_enum_match_arm,
    reason = "they are compiled and not run, and a wildcard covers later variants"
)]

include!(env!("RELEASED_EXAMPLES"));

fn main() {}
