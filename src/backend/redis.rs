//! The Redis backend: connections to independent Redis or Valkey nodes, and the commands sent to them.
//!
//! `url` parses addresses, `script` builds the Lua calls and parses their replies, and `node` manages the sockets of
//! one node. `redleader_core` decides what the replies mean for an election.

pub mod error;
pub mod list;
pub mod node;
pub(super) mod plain;
pub mod replica_info;
pub mod script;
pub mod url;
pub mod url_list;
pub(super) mod wakes;
