//! Resolves CMD and the hooks to executable files. This happens before the first campaign, so that a replica that
//! cannot run its command never becomes the leader.

mod interpreter;
mod search;

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use thiserror::Error;

use self::search::{candidates, is_executable};
use super::policy::Work;
use crate::program::output::exit::ExitCode;

/// A resolved executable and its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Program {
    /// The path of the executable.
    pub path: PathBuf,
    /// The arguments, without `argv[0]`.
    pub args: Vec<OsString>,
}

/// The resolved CMD and hooks.
#[derive(Clone, Debug)]
pub(crate) struct Programs {
    /// CMD, if one was given.
    pub main: Option<Program>,
    pub(super) on_elected: Option<Program>,
    pub(super) on_stepped_down: Option<Program>,
}

impl Programs {
    pub(crate) fn find(work: &Work) -> Result<Self, CommandError> {
        let find = |what, words: &[OsString]| match words {
            [] => Ok(None),
            words => Program::find(what, words, work.search_path.as_deref()).map(Some),
        };
        Ok(Self {
            main: find("CMD", &work.command)?,
            on_elected: find("--on-elected", &work.on_elected)?,
            on_stepped_down: find("--on-stepped-down", &work.on_stepped_down)?,
        })
    }

    pub(crate) const fn is_any(&self) -> bool {
        self.main.is_some() || self.on_elected.is_some() || self.on_stepped_down.is_some()
    }
}

/// The error for a command that cannot be run.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{text}")]
pub struct CommandError {
    text: String,
    code: ExitCode,
}

/// Returns the explanation to print instead of `name`, unless it is a plain path. Any other name may be a whole command
/// line that contains secrets.
fn redaction_reason(name: &str) -> Option<&'static str> {
    if name.is_empty() {
        Some(": its name is empty")
    } else if name.chars().all(|ch| ch.is_alphanumeric() || "/._-+~".contains(ch)) {
        None
    } else if name.contains(char::is_whitespace) {
        Some(
            ": its name contains white space: if it is a command with arguments, remove the quotes around it (a shell \
             removes them, an env file does not)",
        )
    } else if name.contains('=') {
        Some(": it starts with an environment variable but runs without a shell: put `env` in front of it")
    } else {
        Some(": its name is not a plain path, and is not shown")
    }
}

impl CommandError {
    /// Returns the exit code that a shell uses for this error.
    #[must_use]
    pub const fn exit_code(&self) -> ExitCode {
        self.code
    }
}

impl Program {
    /// Resolves the first word of a command line as a shell does. `what` names the command in errors: "CMD", or the
    /// hook's flag.
    ///
    /// # Errors
    /// Fails if the file does not exist or is not executable, or if its interpreter or dynamic loader is missing.
    pub(crate) fn find(what: &'static str, words: &[OsString], search: Option<&OsStr>) -> Result<Self, CommandError> {
        let (name, args) =
            words.split_first().map_or((OsStr::new(""), &[][..]), |(name, rest)| (name.as_os_str(), rest));
        let hidden = redaction_reason(&name.to_string_lossy());
        let subject = if hidden.is_some() { what.to_owned() } else { format!("{what} {}", name.to_string_lossy()) };
        let reject = |code, reason: &str| Err(CommandError { text: format!("{subject}: {reason}"), code });

        let mut is_found = false;
        for path in candidates(name, search) {
            if is_executable(&path) {
                return match interpreter::missing(&path, search) {
                    Some(missing) => reject(ExitCode::NotFound, &format!("cannot run: {missing}")),
                    None => Ok(Self { path, args: args.to_vec() }),
                };
            }
            is_found |= path.exists();
        }

        if is_found {
            return reject(ExitCode::NotExecutable, "not executable");
        }
        reject(ExitCode::NotFound, &format!("not found{}", hidden.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn find(words: &[&str], search: Option<&str>) -> Result<Program, u8> {
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        Program::find("CMD", &words, search.map(OsStr::new)).map_err(|error| error.exit_code().code())
    }

    #[test]
    fn a_program_is_found_as_a_shell_finds_it() {
        let sh = find(&["sh", "-c", "true"], Some("/nowhere:/bin")).unwrap();
        assert_eq!(sh.path, Path::new("/bin/sh"));
        assert_eq!(sh.args, ["-c", "true"]);
        assert_eq!(find(&["sh"], None).map(|program| program.path.ends_with("sh")), Ok(true));
        assert_eq!(find(&["/bin/sh"], Some("")).unwrap().path, Path::new("/bin/sh"));
    }

    #[test]
    fn a_program_that_cannot_run_has_the_exit_code_of_a_shell() {
        for (words, search, code) in [
            (&["no-such-program"][..], Some("/bin"), 127),
            (&["/bin/no-such-program"], None, 127),
            (&["/bin"], None, 126),
            (&["/proc/self/environ"], None, 126),
            (&["self"], Some("/bin:/proc"), 126),
            (&[""], None, 127),
            (&[], None, 127),
        ] {
            assert_eq!(find(words, search), Err(code), "{words:?}");
        }
    }

    #[test]
    fn only_a_plain_path_is_shown() {
        for (name, expected) in [
            ("no-such-program", "CMD no-such-program: not found"),
            ("/no/such/program_1.2", "CMD /no/such/program_1.2: not found"),
            ("", "CMD: not found: its name is empty"),
            ("curl -H Authorization:S3cr3t http://x", "CMD: not found: its name contains white space: "),
            ("curl\tS3cr3t", "CMD: not found: its name contains white space: "),
            ("PASSWORD=S3cr3t", "CMD: not found: it starts with an environment variable"),
            ("redis://:S3cr3t@h", "CMD: not found: its name is not a plain path"),
            ("'S3cr3t'", "CMD: not found: its name is not a plain path"),
        ] {
            let error = Program::find("CMD", &[name.into()], None).unwrap_err();
            assert!(error.to_string().starts_with(expected), "{error}");
            assert!(!format!("{error} {error:?}").contains("S3cr3t"), "{error:?}");
        }
    }
}
