//! Random numbers, all from the operating system's generator.

use std::io;

/// Returns random bytes for values that must be unique or unpredictable.
///
/// # Errors
/// Fails if the system's generator fails.
pub(crate) fn bytes<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(bytes)
}

/// Returns a random number, such as a seed.
///
/// # Errors
/// Same as [`bytes`].
pub(crate) fn number() -> io::Result<u64> {
    getrandom::u64().map_err(io::Error::other)
}

/// Returns a number below `limit`, for jitter. Returns 0 if the generator fails, which only disables the jitter.
pub(crate) fn below(limit: u64) -> u64 {
    number().unwrap_or(0) % limit.max(1)
}
