//! The record that a CAS store holds, and the calls that the store must support.

use std::sync::Arc;
use std::time::Duration;

use crate::name::Owner;
use crate::reply::Token;

/// An opaque version for a conditional write. No two states of the record share a version, even across a deletion.
pub type Version = Arc<str>;

/// The content of the record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The owner that holds the lock, or for which it is reserved.
    pub holder: Option<Owner>,
    /// The time for which the record must stay unchanged before another replica may take it. A store may round it up.
    pub duration: Duration,
    /// The largest token that was granted.
    pub token: Token,
    /// The time of the last write, in microseconds since 1970, or 0 if no elector wrote it. It is never compared with a
    /// clock to decide an election.
    pub renewed_us: u64,
}

/// One version of the record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The identity of the object, which changes when the record is deleted and restored.
    pub object: Arc<str>,
    /// True if the content is older than the object, as after a restore from a backup.
    pub is_restored: bool,
    /// The version.
    pub version: Version,
    /// The content.
    pub entry: Entry,
}

/// A call to the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Read the record.
    Read,
    /// Create the record if it does not exist.
    Create(Entry),
    /// Replace the record if it has this version.
    Replace(Version, Entry),
}

/// The store's response to a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The record that was read or written.
    Found(Stored),
    /// The record does not exist.
    Missing,
    /// The precondition of a write failed.
    Conflict,
}
