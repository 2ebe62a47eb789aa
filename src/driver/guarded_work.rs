//! The interface between an election and in-process work that depends on it.

use std::fmt::Debug;

use redleader_core::reply::Token;
use redleader_core::request::Request;

/// Work that depends on an election. It is polled on the event loop, and must not block.
pub trait Work: Debug + Send + Sync {
    /// Returns the next request for the election, and is called until it returns `None`. `leading` is the leadership
    /// whose work may run, and `work` is the leadership whose work has not been reported as stopped.
    fn request(&self, leading: Option<Token>, work: Option<Token>) -> Option<Request>;
}
