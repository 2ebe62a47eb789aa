//! Searches PATH for a command, as a shell does.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

/// The search path if PATH is not set.
const DEFAULT_PATH: &str = "/usr/local/bin:/usr/bin:/bin";

/// Returns the paths that `name` may refer to. A name with a slash is a path; any other name is joined to each
/// directory in `search`.
pub(super) fn candidates(name: &OsStr, search: Option<&OsStr>) -> Vec<PathBuf> {
    if name.is_empty() {
        return Vec::new();
    }
    if name.as_bytes().contains(&b'/') {
        return vec![PathBuf::from(name)];
    }
    let search = search.unwrap_or(OsStr::new(DEFAULT_PATH));
    // An empty entry means the working directory, as in a shell. Using "." gives the resulting path a slash.
    let directory =
        |part: &[u8]| if part.is_empty() { PathBuf::from(".") } else { PathBuf::from(OsStr::from_bytes(part)) };
    search.as_bytes().split(|byte| *byte == b':').map(|part| directory(part).join(name)).collect()
}

/// Returns true if `path` is a regular file that this process may execute.
pub(super) fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|file| file.is_file()) && access(path, Access::EXEC_OK).is_ok()
}
