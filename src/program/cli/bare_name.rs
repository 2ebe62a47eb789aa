//! Accepts a lock name without `--lock`, as in `redleader status my-job`.
//!
//! A clap positional argument would accept any stray word. Lock names are printed, so a misplaced password would leak.

use std::ffi::OsString;

use crate::api_server::notation::is_object_name;

const COMMANDS: [&str; 4] = ["status", "replicas", "wait", "doctor"];
/// Words that are more likely a flag or a flag's value than a lock name.
const AMBIGUOUS_WORDS: [&str; 12] =
    ["on", "off", "true", "false", "yes", "no", "leader", "quorum", "json", "text", "watch", "help"];

/// Rewrites the only positional word to `--lock=WORD`, if it is unambiguously a lock name.
pub(super) fn with_flag(cli: &clap::Command, mut arguments: Vec<OsString>) -> Vec<OsString> {
    if let Some(at) = position(cli, &arguments) {
        arguments[at] = format!("--lock={}", arguments[at].display()).into();
    }
    arguments
}

fn position(cli: &clap::Command, arguments: &[OsString]) -> Option<usize> {
    let words: Vec<&str> = arguments.iter().map(|word| word.to_str()).collect::<Option<_>>()?;
    let name = words.get(1).filter(|name| COMMANDS.contains(name))?;
    if words.iter().any(|word| matches!(word.split('=').next(), Some("--lock" | "--"))) {
        return None;
    }
    let with_value = |arg: &&clap::Arg| arg.get_action().takes_values() && !arg.is_require_equals_set();
    let spellings = |arg: &clap::Arg| {
        [arg.get_long().map(|long| format!("--{long}")), arg.get_short().map(|short| format!("-{short}"))]
    };
    let flags = cli.find_subcommand(name)?.get_arguments().filter(with_value);
    let flags: Vec<String> = flags.flat_map(spellings).flatten().collect();
    let is_stray = |at: &usize| !words[*at].starts_with('-') && !flags.iter().any(|flag| flag == words[at - 1]);
    let mut strays = (2..words.len()).filter(is_stray);
    let at = strays.next()?;
    // A word after a comma continues a list.
    (strays.next().is_none() && is_name(words[at]) && !words[at - 1].ends_with(',')).then_some(at)
}

/// Returns true if `word` looks like a lock name rather than a URL, an address, a duration or `KIND/NAME`.
fn is_name(word: &str) -> bool {
    // The charts name their locks `redleader:NAMESPACE/NAME`.
    if let Some((namespace, name)) = word.strip_prefix("redleader:").and_then(|rest| rest.split_once('/')) {
        return is_object_name(namespace) && is_object_name(name);
    }
    word.starts_with(|ch: char| ch.is_ascii_alphabetic())
        && word.chars().all(|ch| ch.is_ascii_alphanumeric() || "-_.".contains(ch))
        && !AMBIGUOUS_WORDS.iter().any(|ambiguous| ambiguous.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::super::command::Cli;
    use super::*;

    #[test]
    fn only_an_unambiguous_word_is_the_lock_name() {
        for (words, expected) in [
            ("status my-job", Some(2)),
            ("status --watch my-job -o json", Some(3)),
            ("wait -o json --redis redis://a my.job", Some(6)),
            ("doctor --for=0s --allow-unseen-failover my_job", Some(4)),
            ("status redleader:default/my-app", Some(2)),
            ("status redleader:pass/word@host", None),
            ("run my-job", None),
            ("status one two", None),
            ("status --lock=one two", None),
            ("status --redis-username app", None),
            ("status --redis redis://a, b", None),
            ("status --allow-unseen-failover ON", None),
            ("status redis://:password@host", None),
            ("status user:password", None),
            ("wait quorum", None),
            ("wait 30s", None),
            ("wait deployment/web", None),
        ] {
            let arguments: Vec<OsString> = ["redleader"].into_iter().chain(words.split(' ')).map(Into::into).collect();
            assert_eq!(position(&Cli::command(), &arguments), expected, "{words}");
        }
    }
}
