//! The Redis backend: connections to independent Redis or Valkey nodes, and the commands sent to them.
//!
//! `url` parses addresses, `script` builds the Lua calls and parses their replies, and `node` manages the sockets of
//! one node. `redleader_core` decides what the replies mean for an election.

pub(crate) mod error;
pub(crate) mod list;
pub(crate) mod node;
pub(super) mod plain;
pub(crate) mod script;
pub(crate) mod url;
pub(crate) mod url_list;
pub(super) mod wakes;
