//! The examples of the releases, as modules. `main.rs` takes them from the Git history, and builds this target.

#![allow(
    unused,
    deprecated,
    clippy::wildcard_enum_match_arm,
    reason = "they are compiled and not run, old names keep working, and a wildcard covers later variants"
)]

include!(env!("RELEASED_EXAMPLES"));

fn main() {}
