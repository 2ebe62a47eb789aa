//! The table of exit codes, which both the commands and `--help` use.

use std::fmt::Write as _;

/// Defines [`ExitCode`] from the table below.
macro_rules! exit_codes {
    ($($(#[$doc:meta])* $name:ident $code:literal $help:literal;)*) => {
        /// The exit codes of all commands. A wrapper can also exit with CMD's exit code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ExitCode {
            $($(#[$doc])* $name,)*
        }

        impl ExitCode {
            /// All codes, in ascending order.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the numeric code.
            #[must_use]
            pub const fn code(self) -> u8 {
                match self {
                    $(Self::$name => $code,)*
                }
            }

            /// Returns the short description for `--help`.
            #[must_use]
            pub const fn meaning(self) -> &'static str {
                match self {
                    $(Self::$name => $help,)*
                }
            }
        }
    };
}

exit_codes! {
    /// The command succeeded, or `run` was stopped on request.
    Success 0 "success, or stopped on request";
    /// The command ran and found problems.
    Degraded 1 "there are problems (status, doctor, wait, demo)";
    /// The usage or configuration is invalid, or a request was rejected.
    Refused 64 "invalid usage or configuration";
    /// A part of this process failed.
    Failed 70 "internal failure";
    /// Leadership was lost, with `--on-lost exit` or `--keep-for`; or there was no quorum, with `--wait-at-most`.
    LeadershipLost 75 "leadership was lost, with --on-lost exit or --keep-for; no quorum, with --wait-at-most";
    /// CMD or a hook is not executable.
    NotExecutable 126 "CMD is not executable";
    /// CMD or a hook was not found.
    NotFound 127 "CMD was not found";
    /// SIGHUP stopped the replica. A shell reports the same code for a process that SIGHUP killed.
    HungUp 129 "stopped by HUP";
}

impl ExitCode {
    /// Returns the `--help` section that lists these codes.
    #[must_use]
    pub fn help(codes: &[Self]) -> String {
        let mut text = "Exit codes:".to_owned();
        for code in codes {
            // Writing to a String cannot fail.
            let _ = write!(text, "\n  {:<4} {}", code.code(), code.meaning());
        }
        text
    }
}
