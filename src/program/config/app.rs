//! Parses the flags for the app's health check, app detection and the leadership file.

use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use crate::input::path::is_unexpanded;
use crate::input::user_text;
use crate::program::app_health::{AppReady, Check};
use crate::program::cli::{AppArgs, RunArgs};
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::{sidecar, value};
use redleader_core::timing::Timing;

/// Returns the settings of the health check and of app detection. They are validated even if both are off, to catch
/// mistakes early.
pub(super) fn ready(run: &RunArgs, timing: Option<&Timing>, errors: &mut ConfigErrors) -> Option<AppReady> {
    let args = &run.app;
    let check = errors.not_empty("--app-ready", args.app_ready.as_deref());
    let check = check.and_then(|check| errors.check("--app-ready", parse_check(check)));

    let mut detect = errors.check("--app-detect", parse_detect(&args.app_detect)).flatten();
    let probes = sidecar::probes(run, detect.is_some(), errors);
    if let Some(ports) = detect.as_mut().filter(|ports| ports.is_empty()) {
        // The probes run only while the app's port is open, which detection would otherwise have to guess.
        ports.extend(probes.iter().filter_map(|probe| probe.check.local_port()));
        ports.dedup();
    }

    let every = errors.duration_up_to("--app-ready-every", Some(&args.app_ready_every), MAX_APP_TIME);
    let failures = errors.check("--app-ready-failures", value::count(&args.app_ready_failures));
    let grace = errors.duration_up_to("--app-grace", Some(&args.app_grace), MAX_APP_TIME);
    if every.is_some_and(|every| every < MIN_APP_READY_EVERY) {
        errors.add("--app-ready-every", ValueError::TooSmall("10ms"));
    }
    if failures == Some(0) {
        errors.add("--app-ready-failures", ValueError::TooSmall("1"));
    }
    // Within a grace period shorter than the TTL, another replica's leadership could go unnoticed.
    let ttl = timing.map(Timing::ttl).unwrap_or_default();
    if check.is_some() && grace.is_some_and(|grace| grace < ttl) {
        errors.add("--app-grace", ValueError::TooSmall("the ttl"));
    }
    // The charts enable detection by default, so raise the grace period to the TTL instead of failing.
    Some(AppReady { check, detect, probes, every: every?, failures: failures?, grace: grace?.max(ttl) })
}

/// Parses `--app-detect` into the app's ports, which may be empty. Returns `None` for `off`.
fn parse_detect(text: &str) -> Result<Option<Vec<u16>>, ValueError> {
    if let Ok(is_on) = value::switch(text) {
        return Ok(is_on.then(Vec::new));
    }
    if value::is_switch(text) {
        return Err(ValueError::Invalid("is ambiguous, because it could be a port: write on or off"));
    }
    let ports = user_text::items(value::plain(text)?).map(|port| port.parse().map(NonZeroU16::get));
    ports
        .collect::<Result<_, _>>()
        .map(Some)
        .map_err(|_| ValueError::Invalid("must be one of: on, off, or ports such as 8080,8443"))
}

pub(super) fn parse_check(text: &str) -> Result<Check, ValueError> {
    let text = user_text::trim(text);
    if let Some(path) = user_text::after(text, "file:").filter(|path| !path.is_empty()) {
        return future_path(path).map(Check::File);
    }
    // Shell-style splitting already handles quotes and comments in a command. In a URL, the parser would silently drop
    // control characters and contact a different address.
    if user_text::after(text, "exec:").is_none() && value::plain(text)?.contains(char::is_control) {
        return Err(ValueError::Invalid("contains a tab, a line end or another control character: remove it"));
    }
    Ok(Check::parse(text)?)
}

/// Parses the path of a file that need not exist yet.
fn future_path(text: &str) -> Result<PathBuf, ValueError> {
    let path = value::path(text)?;
    if is_unexpanded(&path) { Err(ValueError::NotExpanded) } else { Ok(path) }
}

/// The minimum check interval. A shorter one causes load, and probably has the wrong unit.
const MIN_APP_READY_EVERY: Duration = Duration::from_millis(10);
/// The maximum check interval and grace period.
const MAX_APP_TIME: Duration = Duration::from_hours(24);

pub(super) fn file(args: &AppArgs, errors: &mut ConfigErrors) -> Option<PathBuf> {
    let text = args.leadership_file.as_deref()?;
    if value::is_switch(text) {
        errors.add("--leadership-file", ValueError::Invalid("must be a path, not on or off: unset it for no file"));
    }
    let path = errors.check("--leadership-file", future_path(text))?;
    if path.file_name().is_none() || path.is_dir() {
        errors.add("--leadership-file", ValueError::Invalid("is a directory, not a file"));
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_or_quotes_are_rejected_unless_the_file_exists() {
        let odd = std::env::temp_dir().join(format!("redleader-app-{} # odd", std::process::id()));
        std::fs::write(&odd, "").unwrap();
        for (text, expected) in [
            ("file:/run/ready # ready", Err("has a comment")),
            (" file:/run/ready\t#ready", Err("has a comment")),
            ("http://app/ready # ready", Err("has a comment")),
            ("#file:/run/ready", Err("has a comment")),
            ("file:\"/run/ready\"", Err("is in quotes")),
            ("\"file:/run/ready\"", Err("is in quotes")),
            ("file:/run/app#1", Ok(Check::File("/run/app#1".into()))),
            ("exec:check # ready", Ok(Check::Exec(vec!["check".to_owned()]))),
            (&format!("file:{}", odd.display()), Ok(Check::File(odd.clone()))),
        ] {
            match (parse_check(text), expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found, expected, "{text}"),
                (Err(found), Err(expected)) => assert!(found.to_string().starts_with(expected), "{text}: {found}"),
                (found, _) => panic!("{text}: {found:?}"),
            }
        }
        std::fs::remove_file(&odd).unwrap();
    }
}
