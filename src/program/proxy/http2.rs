//! Follows plain HTTP/2 on a `tcp` port, and shuts it down gracefully (RFC 9113, section 6.8). This module does no IO.
//!
//! The `tracker` sees the bytes of both directions. It splits them with a `reader` each, and counts the open `calls` by
//! the head of each `frame`. It never decodes a header block or a body.

mod calls;
mod frame;
mod reader;
mod tracker;

pub use calls::{MAX_CALLS, OpenCalls};
pub use frame::Side;
pub use reader::PREFACE;
pub use tracker::{Recognition, Tracker};
