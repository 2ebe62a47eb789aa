//! The short help of `run`, and the command `help`.

use std::ffi::OsString;

/// The arguments that `run -h` shows.
const FIRST_RUN: [&str; 9] =
    ["lock", "lease", "redis", "redis_password_file", "ttl", "identity", "listen", "command", "on_exit"];

const EXAMPLES: &str = "\
Examples:
  Run a command on one replica at a time:
    redleader run --lock job --redis redis://r1,redis://r2,redis://r3 -- ./job

  Run alongside an app, and answer /readyz with 200 only on the leader:
    redleader run --lock app --redis redis://r1,redis://r2,redis://r3";

/// Limits `run -h` to what a first run needs. This is not part of the definition, because the man page would lose the
/// descriptions of flags that the short help hides.
pub(super) fn shorten(cli: clap::Command) -> clap::Command {
    let hide_others = |arg: clap::Arg| {
        let is_needed = FIRST_RUN.contains(&arg.get_id().as_str());
        arg.hide_short_help(!is_needed)
    };
    cli.mut_subcommand("run", |run| {
        let exit_codes = run.get_after_help().cloned().unwrap_or_default();
        run.mut_args(hide_others)
            .after_help(format!("{EXAMPLES}\n\n`redleader run --help` lists all flags and the exit codes."))
            .after_long_help(format!("{EXAMPLES}\n\n{exit_codes}"))
    })
}

/// Rewrites `help [COMMAND]` to `[COMMAND] --help`. clap's own subcommand would repeat all others in the completions.
pub(super) fn with_flag(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments.get(1).is_some_and(|word| word == "help") {
        // After a `--`, the flag would belong to CMD, and the command would run.
        arguments.truncate(3);
        arguments.retain(|word| word != "help");
        arguments.push("--help".into());
    }
    arguments
}
