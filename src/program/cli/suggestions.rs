//! Suggestions for unknown environment variables, flags and subcommands that resemble known ones.

use std::cmp::Reverse;
use std::ffi::OsStr;

use clap::CommandFactory as _;
use strsim::osa_distance;

use super::command::Cli;
use super::flags::{OWN_CONTROL_VARIABLE, PASSWORD_VARIABLE};
use crate::input::VARIABLE_PREFIX;

/// Environment variables that redleader sets for its child processes, which may run `redleader` themselves.
const SET_FOR_CHILDREN: [&str; 3] = ["REDLEADER_TOKEN", "REDLEADER_URL", OWN_CONTROL_VARIABLE];

/// Returns the environment variables of `run`, which include those of every other subcommand.
fn settings() -> Vec<String> {
    let command = Cli::command();
    let run = command.find_subcommand("run").expect("the `run` subcommand exists");
    let flags = run.get_arguments().filter_map(|arg| arg.get_env()?.to_str());
    flags.chain([PASSWORD_VARIABLE]).map(str::to_owned).collect()
}

/// Returns a warning for each environment variable that is probably a misspelt setting. Values are never shown.
pub(super) fn unknown_variables() -> Vec<String> {
    let variables = std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
    let is_similar = |name: &str| name.starts_with(VARIABLE_PREFIX) || !after_prefix(name).is_empty();
    let found = variables.filter(|(name, value)| is_similar(name) && !is_service_link(name, value));
    let found: Vec<String> = found.map(|(name, _)| name).collect();
    if found.is_empty() { found } else { unknown_settings(found) }
}

/// Returns a warning for each setting in the environment of `inject`, whose output depends only on its input and flags.
pub(super) fn ignored_by_inject() -> Vec<String> {
    let set = settings().into_iter().filter(|name| std::env::var_os(name).is_some());
    set.map(|name| format!("{name} is set for this command, and not for the pods: pass it with --env")).collect()
}

/// Returns a warning for each of these names that is not a setting, but resembles one or has the prefix.
#[must_use]
pub(crate) fn unknown_settings(mut names: Vec<String>) -> Vec<String> {
    let settings = settings();
    names.retain(|name| !settings.contains(name) && !SET_FOR_CHILDREN.contains(&name.as_str()));
    names.sort_unstable();
    let warning = |name: &String| {
        let hint = match closest(name, &settings) {
            Some(setting) => format!(": did you mean {setting}?"),
            None if name.starts_with(VARIABLE_PREFIX) => String::new(),
            // It belongs to another program.
            None => return None,
        };
        Some(format!("unknown variable {name}{hint}"))
    };
    names.iter().filter_map(warning).collect()
}

/// Returns the closest name of which `given` is a misspelling, the beginning, or a longer form such as `redis-url`.
pub(super) fn similar_name<'a>(given: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let limit = if given.len() < 6 { 1 } else { 2 };
    let is_similar = |name: &&str| {
        let is_beginning = given.len() >= 3 && name.starts_with(given);
        let has_more_words = given.strip_prefix(name).is_some_and(|rest| rest.starts_with('-'));
        osa_distance(given, name) <= limit || is_beginning || has_more_words
    };
    names.filter(is_similar).min_by_key(|name| osa_distance(given, name))
}

/// Returns the setting with the smallest edit distance from `name`, within a limit. Failing that, if the prefix is
/// correct, returns the setting with the most words in common.
fn closest<'a>(name: &str, settings: &'a [String]) -> Option<&'a str> {
    let rests = after_prefix(name);
    let typing_errors = |setting: &'a String| {
        let own = normalize(&setting[VARIABLE_PREFIX.len()..]);
        // Other programs have short names that are close to ours.
        let limit = if own.len() < 8 { 1 } else { 2 };
        let near = rests.iter().filter(|(rest, _)| rest.len().abs_diff(own.len()) <= limit);
        let errors = near.map(|(rest, errors)| errors + osa_distance(rest, &own)).min()?;
        (errors <= limit).then_some((errors, setting.as_str()))
    };
    if let Some((_, setting)) = settings.iter().filter_map(typing_errors).min() {
        return Some(setting);
    }

    let name = name.strip_prefix(VARIABLE_PREFIX)?.to_uppercase();
    let common_words = |setting: &'a String| {
        let words: Vec<&str> = setting[VARIABLE_PREFIX.len()..].split('_').collect();
        let common = words.iter().filter(|word| name.split('_').any(|other| **word == other)).count();
        (common > 0).then_some((Reverse(common), words.len(), setting.as_str()))
    };
    settings.iter().filter_map(common_words).min().map(|(.., setting)| setting)
}

/// Returns each possible rest of `name` after the prefix, with the number of typos in that prefix (0 or 1).
fn after_prefix(name: &str) -> Vec<(String, usize)> {
    let prefix = normalize(VARIABLE_PREFIX);
    let name = normalize(name);
    let ends = name.char_indices().map(|(at, _)| at).skip(prefix.len() - 1).take(3);
    let split = ends.map(|end| name.split_at(end));
    let rest = split.map(|(head, rest)| (rest.to_owned(), osa_distance(head, &prefix)));
    rest.filter(|(_, errors)| *errors <= 1).collect()
}

/// Keeps only letters and digits, in upper case.
fn normalize(name: &str) -> String {
    name.chars().filter(|ch| ch.is_alphanumeric()).flat_map(char::to_uppercase).collect()
}

/// Returns true if Kubernetes set the variable for a Service named `redleader…`, or Docker for a link.
fn is_service_link(name: &str, value: &OsStr) -> bool {
    let is_port = |rest: &str| {
        let mut parts = rest.split('_');
        let is_number = parts.next().is_some_and(|port| port.parse::<u16>().is_ok());
        is_number && parts.next().is_some_and(|protocol| matches!(protocol, "TCP" | "UDP" | "SCTP"))
    };
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || name.match_indices("_PORT_").any(|(at, part)| is_port(&name[at + part.len()..]))
        // As in `tcp://10.96.0.7:9797`. A bare number comes from a user.
        || name.ends_with("_PORT") && value.to_str().is_some_and(|value| value.contains("://"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_variable_comes_with_the_setting_that_was_meant() {
        for (name, setting) in [
            ("TTLS", "TTL"),
            ("TLL", "TTL"),
            ("ttl", "TTL"),
            ("LOK", "LOCK"),
            ("LOCK_NAME", "LOCK"),
            ("LOGLEVEL", "LOG_LEVEL"),
            ("REDIS_URL", "REDIS"),
            ("REDIS_URLS", "REDIS"),
            ("REDIS_PASSWORD_FLIE", "REDIS_PASSWORD_FILE"),
            ("PASSWORD", "REDIS_PASSWORD"),
            ("RENEW", "RENEW_EVERY"),
            ("NAMESPACE", "POD_NAMESPACE"),
        ] {
            let expected =
                format!("unknown variable {VARIABLE_PREFIX}{name}: did you mean {VARIABLE_PREFIX}{setting}?");
            assert_eq!(unknown_settings(vec![format!("{VARIABLE_PREFIX}{name}")]), [expected]);
        }
        assert_eq!(unknown_settings(vec!["REDLEADER_TTL".to_owned(), "REDLEADER_REDIS_PASSWORD".to_owned()]), [""; 0]);
        assert_eq!(unknown_settings(vec!["REDLEADER_XYZQ".to_owned()]), ["unknown variable REDLEADER_XYZQ"]);
    }

    #[test]
    fn a_misspelt_prefix_is_reported_unless_another_program_may_have_the_variable() {
        for (name, setting) in [
            ("REDLEDER_TTL", "TTL"),
            ("READLEADER_TTL", "TTL"),
            ("REDLAEDER_TTL", "TTL"),
            ("REDLEADERTTL", "TTL"),
            ("RED_LEADER_TTL", "TTL"),
            ("redleader_ttl", "TTL"),
            ("REDLEADER-TTL", "TTL"),
            ("Redleader.Log.Level", "LOG_LEVEL"),
            ("RED_LEADER_REDIS_PASWORD", "REDIS_PASSWORD"),
            ("EDLEADER_REDIS_FILE", "REDIS_FILE"),
            ("REDLEADERS_LOCK", "LOCK"),
            ("redleader_ttls", "TTL"),
            ("REDLEDER_REDIS_PASWORD", "REDIS_PASSWORD"),
            ("RED_LEADER_REDIS_FILE", "REDIS_FILE"),
        ] {
            let expected = format!("unknown variable {name}: did you mean {VARIABLE_PREFIX}{setting}?");
            assert_eq!(unknown_settings(vec![name.to_owned()]), [expected]);
        }
        for name in [
            "REDIS_PASSWORD",
            "LEADER_TTL",
            "READER_LOCK",
            "RELOADER_LOG_LEVEL",
            "RINGLEADER_TTL",
            "MY_REDLEADER_TTL",
            "RED_LEADER_HOME",
            "RED_LEADER_SERVICE_HOST",
            "RED_LEADER_PORT",
            "REDLEADERBOARD_LOCK",
            "RED_READER_URL",
            "RED_LEADER_TOKEN",
            "REDLEADER",
            "TTL",
            "",
            "\u{e9}\u{e9}\u{e9}\u{e9}\u{e9}\u{e9}\u{e9}\u{e9}\u{e9}\u{e9}",
        ] {
            assert_eq!(unknown_settings(vec![name.to_owned()]), [""; 0], "{name}");
        }
    }

    #[test]
    fn a_flag_with_more_words_suggests_the_longest_known_beginning() {
        let suggest = |given| similar_name(given, ["redis", "redis-file", "lock"].into_iter());
        assert_eq!(suggest("redis-url"), Some("redis"));
        assert_eq!(suggest("redis-file-path"), Some("redis-file"));
        assert_eq!(suggest("redis-flie"), Some("redis-file"));
        assert_eq!(suggest("locksmith"), None);
    }

    #[test]
    fn service_link_variables_are_not_settings() {
        for (name, value, is_link) in [
            ("REDLEADER_SERVICE_HOST", "10.96.0.7", true),
            ("REDLEADER_SERVICE_PORT", "9797", true),
            ("REDLEADER_SERVICE_PORT_HTTP", "9797", true),
            ("REDLEADER_PORT", "tcp://10.96.0.7:9797", true),
            ("REDLEADER_PORT_9797_TCP", "tcp://10.96.0.7:9797", true),
            ("REDLEADER_PORT_9797_TCP_ADDR", "10.96.0.7", true),
            ("REDLEADER_REDIS_0_SERVICE_HOST", "10.96.0.7", true),
            ("REDLEADER_REDIS_0_PORT_6379_TCP_PROTO", "tcp", true),
            ("REDLEADER_PORT", "9797", false),
            ("REDLEADER_TTLS", "3s", false),
            ("REDLEADER_PORT_NAME", "x", false),
        ] {
            assert_eq!(is_service_link(name, OsStr::new(value)), is_link, "{name}={value}");
        }
    }
}
