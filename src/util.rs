//! Small helpers that know nothing about leader election.

pub(crate) mod backoff;
pub(crate) mod crypto;
pub(crate) mod error_format;
pub(crate) mod random;
