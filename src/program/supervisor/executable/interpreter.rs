//! Checks that the interpreter of a script, or the loader of a dynamically linked executable, exists. If it is missing,
//! `execve` misleadingly reports that the executable itself was not found.

use std::ffi::OsStr;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use super::search::candidates;

/// The reason why an existing file cannot be run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Missing {
    #[error("the interpreter in its first line was not found")]
    Interpreter,
    #[error(
        "its lines end in CRLF, and the CR counts as a part of the interpreter's name: save it with LF line ends, or \
         convert it with `dos2unix`"
    )]
    LineEnds,
    #[error("its loader was not found: it was built for another C library")]
    Loader,
}

/// The number of bytes read from a file. The kernel reads 256 bytes of a shebang line, and ELF headers are also at the
/// start.
const HEAD_BYTES: u64 = 4096;

/// Returns the missing interpreter or loader, if any. A file that cannot be read or parsed passes this check.
pub(super) fn missing(program: &Path, search: Option<&OsStr>) -> Option<Missing> {
    let mut head = Vec::new();
    File::open(program).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    match head.strip_prefix(b"#!") {
        Some(line) => of_script(line.split(|byte| *byte == b'\n').next()?, search),
        None => loader(&head).filter(|loader| !exists(loader)).map(|_| Missing::Loader),
    }
}

fn exists(path: &[u8]) -> bool {
    Path::new(OsStr::from_bytes(path)).exists()
}

/// Checks a shebang line, which the kernel splits into a path and at most one argument.
fn of_script(line: &[u8], search: Option<&OsStr>) -> Option<Missing> {
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let start = line.iter().position(|byte| !is_blank(byte))?;
    let end = line.iter().rposition(|byte| !is_blank(byte))?;
    let mut parts = line[start..=end].splitn(2, is_blank);
    let name = parts.next()?;
    let argument = parts.next().unwrap_or_default().trim_ascii_start();

    let has_return = line.ends_with(b"\r");
    let is_found = if !exists(name) {
        false
    } else if name.ends_with(b"/env") && !argument.is_empty() && !argument.starts_with(b"-") {
        // `env` searches PATH as a shell does. An argument with `=` sets an environment variable.
        argument.contains(&b'=') || candidates(OsStr::from_bytes(argument), search).iter().any(|path| path.exists())
    } else {
        // No shell accepts a carriage return as an option.
        !(has_return && name.ends_with(b"sh"))
    };

    match (is_found, has_return) {
        (true, _) => None,
        (false, true) => Some(Missing::LineEnds),
        (false, false) => Some(Missing::Interpreter),
    }
}

/// Returns the loader path of an ELF executable for this architecture. An executable for another architecture may run
/// in an emulator with its own loaders. Only 64-bit little-endian ELF is parsed, which covers all supported platforms.
fn loader(head: &[u8]) -> Option<&[u8]> {
    const MACHINE: u64 = if cfg!(target_arch = "aarch64") { 183 } else { 62 };
    const INTERPRETER: u64 = 3;
    let number = |at: usize, length: usize| {
        let bytes = head.get(at..at.checked_add(length)?)?;
        Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    let offset = |at: usize| usize::try_from(number(at, 8)?).ok();
    if !head.starts_with(b"\x7fELF\x02\x01") || number(0x12, 2)? != MACHINE {
        return None;
    }
    let first = offset(0x20)?;
    let size = number(0x36, 2)?;
    let count = number(0x38, 2)?;
    let headers = (0..count).filter_map(|index| first.checked_add(usize::try_from(index * size).ok()?));
    let header = headers.into_iter().find(|header| number(*header, 4) == Some(INTERPRETER))?;
    let start = offset(header.checked_add(8)?)?;
    let end = start.checked_add(offset(header.checked_add(0x20)?)?)?;
    head.get(start..end)?.strip_suffix(b"\0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_needs_the_interpreter_in_its_first_line() {
        for (line, expected) in [
            ("/bin/sh", None),
            (" /bin/sh -e ", None),
            ("/usr/bin/env sh", None),
            ("/usr/bin/env -S sh -e", None),
            ("/usr/bin/env A=b sh", None),
            ("", None),
            ("/bin/sh\r", Some(Missing::LineEnds)),
            ("/bin/sh -e\r", Some(Missing::LineEnds)),
            ("/usr/bin/env sh\r", Some(Missing::LineEnds)),
            ("/no/such/interpreter", Some(Missing::Interpreter)),
            ("/no/such/interpreter -x", Some(Missing::Interpreter)),
            ("/usr/bin/env no-such-interpreter", Some(Missing::Interpreter)),
        ] {
            assert_eq!(of_script(line.as_bytes(), Some(OsStr::new("/bin"))), expected, "{line:?}");
        }
    }

    #[test]
    fn a_linked_program_needs_its_loader() {
        let own = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        let head = &own[..4096];
        let found = loader(head).unwrap();
        assert!(exists(found) && found.starts_with(b"/"), "{found:?}");
        for length in 0..head.len() {
            // A truncated file yields the same loader or none.
            assert!(loader(&head[..length]).is_none_or(|cut| cut == found));
        }
    }
}
