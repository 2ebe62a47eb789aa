//! Parses the settings of a wrapper in a pod from its environment variables, instead of those of this process.

use std::collections::BTreeMap;

use clap::{Args as _, FromArgMatches as _};

use super::command::RunArgs;
use super::parse::note_defaults;

/// Returns the arguments that `run -- CMD` would have with these environment variables. Unknown ones are ignored.
///
/// # Errors
/// Fails with the kind of the parser's error, whose text may contain a secret.
pub(crate) fn wrapper_args(variables: &BTreeMap<&str, String>) -> Result<RunArgs, String> {
    let given =
        flags().into_iter().filter_map(|(flag, name)| Some(format!("{flag}={}", variables.get(name.as_str())?)));
    let words = ["run".to_owned()].into_iter().chain(given).chain(["--".to_owned(), "app".to_owned()]);
    let describe = |err: clap::Error| format!("the wrapper's settings are invalid: {}", err.kind());
    let matches = run().mut_args(|arg| arg.env(None)).try_get_matches_from(words).map_err(describe)?;
    let mut args = RunArgs::from_arg_matches(&matches).map_err(describe)?;
    note_defaults(&mut args, &matches);
    args.target.api.is_for_pod = true;
    Ok(args)
}

/// Replaces each flag of `run` in a message with its environment variable.
#[must_use]
pub(crate) fn with_variable_names(message: &str) -> String {
    let mut flags = flags();
    // A short flag may be the beginning of a longer one.
    flags.sort_by_key(|(flag, _)| std::cmp::Reverse(flag.len()));
    flags.iter().fold(message.to_owned(), |message, (flag, variable)| message.replace(flag, variable))
}

fn run() -> clap::Command {
    RunArgs::augment_args(clap::Command::new("run"))
}

/// Returns each flag of `run` with its environment variable.
fn flags() -> Vec<(String, String)> {
    let pair = |arg: &clap::Arg| Some((format!("--{}", arg.get_long()?), arg.get_env()?.to_str()?.to_owned()));
    run().get_arguments().filter_map(pair).collect()
}
