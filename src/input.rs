//! Reads user-supplied files and values under one set of rules (docs/reference/input-formats.md).
//!
//! A file with another encoding or other line endings is either read like a clean UTF-8 file, or rejected with the
//! cause. Errors never quote the content, which may be a secret.

pub(crate) mod der;
#[cfg(feature = "program")]
pub mod duration;
pub(crate) mod path;
mod pem;
pub(crate) mod secret;
pub mod user_text;

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::OFlags;
use thiserror::Error;

use crate::clock;

pub use self::pem::{PemError, Section, sections};

/// Maximum size of a password in bytes. The longest passwords in use are tokens of a few KiB.
pub const MAX_PASSWORD_BYTES: u64 = 64 * 1024;
/// Maximum size of a node list in bytes, enough for a few hundred URLs.
pub const MAX_LIST_BYTES: u64 = 64 * 1024;
/// Maximum size of a PEM file in bytes. A system CA bundle has 250 KiB, or four times that with descriptions.
pub const MAX_PEM_BYTES: u64 = 4 * 1024 * 1024;
/// The prefix of redleader's environment variables.
#[cfg(feature = "lease")]
pub(crate) const VARIABLE_PREFIX: &str = "REDLEADER_";

/// Timeout for reading a pipe, whose writer may have to query a secret store first.
const MAX_PIPE_WAIT: Duration = Duration::from_secs(10);

/// An error while reading a file.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// Reading the file failed.
    #[error("the file cannot be read: {0}")]
    File(#[from] io::Error),
    /// Opening the file failed.
    #[error("{message}")]
    Open {
        /// The cause, with the path unless that may be a secret.
        message: String,
        /// The system's error.
        source: io::Error,
    },
    /// The file exceeds the size limit.
    #[error("the file has more than {limit} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit: u64,
    },
    /// The writer of a pipe did not close it in time.
    #[error("the pipe is still open after {} s: its writer has to close it", MAX_PIPE_WAIT.as_secs())]
    OpenPipe,
    /// A pipe or device was empty.
    #[error("the pipe or device is empty")]
    Nothing,
    /// The file is not UTF-8.
    #[error("line {line} is not UTF-8: save the file as UTF-8")]
    NotUtf8 {
        /// The line number, starting at 1.
        line: usize,
    },
    /// The file is binary, or is UTF-16 or UTF-32 without a byte order mark.
    #[error("line {line} has a zero byte: save the file as UTF-8 text")]
    ZeroByte {
        /// The line number, starting at 1.
        line: usize,
    },
    /// UTF-16 text is truncated or has an unpaired surrogate.
    #[error("the file is damaged UTF-16: save it as UTF-8")]
    Utf16,
    /// The file is not valid PEM.
    #[error(transparent)]
    Pem(#[from] PemError),
}

impl ReadError {
    fn open(path: &Path, source: io::Error) -> Self {
        Self::Open { message: path::explain(path, &source), source }
    }
}

/// Reads a file or a pipe.
///
/// # Errors
/// Fails if it is unreadable, is larger than `limit`, or is a pipe that is not closed in time.
pub fn read(path: &Path, limit: u64) -> Result<Vec<u8>, ReadError> {
    // Without O_NONBLOCK, opening a pipe that has no writer would block forever.
    let nonblocking = i32::try_from(OFlags::NONBLOCK.bits()).expect("O_NONBLOCK fits in an i32");
    let file = OpenOptions::new().read(true).custom_flags(nonblocking).open(path);
    let file = file.map_err(|error| ReadError::open(path, error))?;

    let metadata = file.metadata()?;
    if metadata.is_dir() {
        return Err(io::Error::from(ErrorKind::IsADirectory).into());
    }
    if metadata.is_file() && metadata.len() > limit {
        return Err(ReadError::TooLarge { limit });
    }

    let deadline = clock::now() + MAX_PIPE_WAIT;
    let mut bytes = Vec::new();
    let mut rest = (&file).take(limit + 1);
    while let Err(error) = rest.read_to_end(&mut bytes) {
        if error.kind() != ErrorKind::WouldBlock {
            return Err(error.into());
        }
        wait_for_more(&file, deadline.since(clock::now()))?;
    }

    if bytes.len() as u64 > limit {
        return Err(ReadError::TooLarge { limit });
    }
    if bytes.is_empty() && !metadata.is_file() {
        return Err(ReadError::Nothing);
    }
    Ok(bytes)
}

fn wait_for_more(file: &File, timeout: Duration) -> Result<(), ReadError> {
    let timeout = Timespec::try_from(timeout).expect("the timeout fits in a timespec");
    let mut pipe = [PollFd::new(file, PollFlags::IN)];
    match poll(&mut pipe, Some(&timeout)) {
        Ok(0) => Err(ReadError::OpenPipe),
        Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
        Err(error) => Err(io::Error::from(error).into()),
    }
}

/// Returns true if `path` is a regular file, which can be read repeatedly. A pipe can be read only once.
///
/// # Errors
/// Fails if the file is missing or unreadable.
pub fn is_lasting(path: &Path) -> Result<bool, ReadError> {
    rustix::fs::access(path, rustix::fs::Access::READ_OK).map_err(|error| ReadError::open(path, error.into()))?;
    let metadata = path.metadata()?;
    if metadata.is_dir() {
        return Err(io::Error::from(ErrorKind::IsADirectory).into());
    }
    Ok(metadata.is_file())
}

/// Reads a file as text.
///
/// # Errors
/// Same as [`read`] and [`text`].
pub fn read_text(path: &Path, limit: u64) -> Result<String, ReadError> {
    text(read(path, limit)?)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, and removes the mark.
///
/// # Errors
/// Fails if the bytes are in neither encoding.
pub fn text(bytes: Vec<u8>) -> Result<String, ReadError> {
    let mut text = match bytes.as_slice() {
        // The UTF-32 mark starts like the UTF-16 mark. The check for zero bytes below rejects it.
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = error.utf8_error().valid_up_to();
            ReadError::NotUtf8 { line: line_at(error.as_bytes(), valid) }
        })?,
    };
    if let Some(at) = text.find('\0') {
        return Err(ReadError::ZeroByte { line: line_at(text.as_bytes(), at) });
    }
    let marked = text.len() - without_mark(&text).len();
    Ok(text.split_off(marked))
}

/// Reads the sections of a PEM file. Comments may have any encoding.
///
/// # Errors
/// Fails if the file cannot be read or parsed.
pub fn read_pem(path: &Path) -> Result<Vec<(usize, Section)>, ReadError> {
    let bytes = read(path, MAX_PEM_BYTES)?;
    let text = match bytes.as_slice() {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => text(bytes)?,
        _ if der::is_pkcs7(&bytes) => return Err(PemError::Pkcs7("DER").into()),
        _ if is_der(&bytes) => return Err(PemError::Binary.into()),
        _ => String::from_utf8_lossy(&bytes).into_owned(),
    };
    Ok(sections(&text)?)
}

/// Returns true if the bytes start like a DER certificate or key: a sequence, its length, and the first element. The
/// first two bytes alone could also be text.
fn is_der(bytes: &[u8]) -> bool {
    match bytes {
        [0x30, 0x80..=0x84, ..] => true,
        [0x30, _, rest @ ..] => rest.iter().take(2).any(|byte| *byte < b'\t'),
        _ => false,
    }
}

/// Strips a byte order mark, and the one trailing newline that an editor, `echo` or a here-document adds. All other
/// white space is part of the password.
#[must_use]
pub fn password(text: &str) -> &str {
    let text = without_mark(text);
    let line = text.strip_suffix('\n').unwrap_or(text);
    line.strip_suffix('\r').unwrap_or(line)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, ReadError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() {
        return Err(ReadError::Utf16);
    }

    let units: Vec<u16> = pairs.iter().map(|pair| unit(*pair)).collect();
    String::from_utf16(&units).map_err(|_| ReadError::Utf16)
}

/// Strips leading byte order marks. Concatenated files can have more than one.
fn without_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// Returns the line number of a byte position, starting at 1.
fn line_at(text: &[u8], position: usize) -> usize {
    1 + text[..position].iter().filter(|byte| **byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_der_key_is_detected_by_its_first_bytes() {
        for (head, is_binary) in [
            // P-256 in SEC 1 and in PKCS #8, P-384 in SEC 1, RSA, Ed25519 in PKCS #8, a public key.
            (&[0x30, 0x77, 2, 1, 1, 4, 0x20][..], true),
            (&[0x30, 0x81, 0x87, 2, 1, 0], true),
            (&[0x30, 0x81, 0xa4, 2, 1, 1], true),
            (&[0x30, 0x82, 4, 0xa4, 2, 1, 0], true),
            (&[0x30, 0x2e, 2, 1, 0, 0x30, 5], true),
            (&[0x30, 0x2a, 0x30, 5, 6, 3], true),
            (b"0w\tours\n-----BEGIN", false),
            (b"0. the first\n", false),
            (b"0", false),
            (b"", false),
        ] {
            assert_eq!(is_der(head), is_binary, "{head:?}");
        }
    }
}
