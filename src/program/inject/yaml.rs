//! Reads and writes YAML with the meaning that it has for kubectl.
//!
//! kubectl and Helm use go-yaml v2, which follows YAML 1.1: `0644` is octal, `on` is true, and a merge key overrides
//! the keys before it. The Rust crates follow YAML 1.2, so a crate parses only the syntax, and this module assigns the
//! values.

mod load;
mod scalar;
mod write;

pub(super) use self::load::{CopyBudget, load};
pub(super) use self::scalar::from_float;
pub(super) use self::write::write;
