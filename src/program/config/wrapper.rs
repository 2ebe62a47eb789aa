//! Parses the flags for the child process and the hooks.

use std::ffi::OsString;
use std::time::Duration;

use rustix::process::Signal;

use crate::input::user_text;
use crate::program::cli::WorkArgs;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::{ConfigErrorEntry, ConfigErrors};
use crate::program::config::value::{choice, plain, switch};
use crate::program::supervisor::{OnExit, OnLost, Once, StopTarget, Work};

/// The maximum TTL, since a hook must not outlast the lock.
const MAX_HOOK_TIMEOUT: Duration = Duration::from_hours(24);

/// The maximum for `--keep-for`, which is enough for a monthly job.
const MAX_KEEP: Duration = Duration::from_hours(31 * 24);

const ON_EXIT: [(&str, OnExit); 3] =
    [("exit", OnExit::Exit), ("restart", OnExit::Restart), ("release", OnExit::Release)];
const STOP_TARGET: [(&str, StopTarget); 3] =
    [("auto", StopTarget::Auto), ("all", StopTarget::All), ("program", StopTarget::Program)];
/// The values of `--keep-after`, mapped to true if the lock is also kept after a failure.
const KEEP_AFTER: [(&str, bool); 2] = [("success", false), ("any", true)];

/// The signals that can stop CMD.
const SIGNALS: [(&str, Signal); 9] = [
    ("TERM", Signal::TERM),
    ("INT", Signal::INT),
    ("QUIT", Signal::QUIT),
    ("HUP", Signal::HUP),
    ("USR1", Signal::USR1),
    ("USR2", Signal::USR2),
    ("WINCH", Signal::WINCH),
    ("PWR", Signal::POWER),
    ("KILL", Signal::KILL),
];

impl Work {
    pub(super) fn read(args: &WorkArgs, errors: &mut ConfigErrors) -> Option<Self> {
        let hook_timeout = errors.duration_up_to("--hook-timeout", args.hook_timeout.as_deref(), MAX_HOOK_TIMEOUT);
        if hook_timeout.is_some_and(|timeout| timeout < Duration::from_millis(1)) {
            errors.add("--hook-timeout", ValueError::TooSmall("1ms"));
        }

        let on_exit = on_exit(args, errors);
        let on_lost = errors.check("--on-lost", on_lost(&args.on_lost));
        let once = once(args, on_exit, errors);
        let stop_signal = errors.check("--stop-signal", signal(&args.stop_signal));
        let stop_target = errors.check("--stop-target", choice(&args.stop_target, &STOP_TARGET));
        let failure_stop_timeout = errors.duration("--failure-stop-timeout", args.failure_stop_timeout.as_deref());
        if failure_stop_timeout.is_some_and(|timeout| timeout < Duration::from_millis(1)) {
            errors.add("--failure-stop-timeout", ValueError::TooSmall("1ms"));
        }

        warn_of_odd_words("CMD", &args.command, errors);
        let on_elected = hook("--on-elected", args.on_elected.as_deref(), errors);
        let on_stepped_down = hook("--on-stepped-down", args.on_stepped_down.as_deref(), errors);

        Some(Self {
            command: args.command.clone(),
            on_elected: on_elected?,
            on_stepped_down: on_stepped_down?,
            hook_timeout,
            on_exit: on_exit?,
            on_lost: on_lost?,
            once: once?,
            stop_signal: stop_signal?,
            stop_target: stop_target?,
            failure_stop_timeout,
            directory: args.directory.clone(),
            search_path: args.search_path.clone(),
        })
    }
}

/// Rewords the error for a missing required flag if the flag appears in CMD, which suggests a misplaced `--`.
pub(super) fn explain_misplaced_flags(args: &WorkArgs, errors: &mut ConfigErrors) {
    let is_in_command = |flag: &str| {
        let mut words = args.command.iter().filter_map(|word| word.to_str()?.strip_prefix(flag));
        words.any(|rest| rest.is_empty() || rest.starts_with('='))
    };
    for error in &mut errors.errors {
        if let ConfigErrorEntry::Value { flag, err: err @ ValueError::Required { .. } } = error
            && (is_in_command(flag) || *flag == "--redis" && is_in_command("--redis-file"))
        {
            *err = ValueError::GivenToCommand;
        }
    }
}

/// Returns the policy of `--on-exit`, unless `--exit-on-failure` overrides it.
fn on_exit(args: &WorkArgs, errors: &mut ConfigErrors) -> Option<OnExit> {
    const FLAG: &str = "--exit-on-failure";
    let policy = errors.check("--on-exit", choice(&args.on_exit, &ON_EXIT));
    if !errors.check(FLAG, switch(&args.exit_on_failure))? {
        return policy;
    }
    if args.command.is_empty() {
        errors.add(FLAG, ValueError::Needs("a program: add `-- CMD`"));
    }
    if args.keep_for.is_some() {
        errors.add(FLAG, ValueError::Invalid("treats every exit of CMD as a failure: remove it or --keep-for"));
        return None;
    }
    Some(OnExit::HandOver)
}

fn once(args: &WorkArgs, on_exit: Option<OnExit>, errors: &mut ConfigErrors) -> Option<Once> {
    let flags = [
        ("--wait-at-most", args.wait_at_most.is_some()),
        ("--if-held", args.if_held.is_some()),
        ("--keep-for", args.keep_for.is_some()),
    ];
    for (flag, is_given) in flags {
        if is_given && args.command.is_empty() {
            errors.add(flag, ValueError::Needs("a program: add `-- CMD`"));
        }
    }
    if args.if_held.is_some() && args.wait_at_most.is_none() {
        errors.add("--if-held", ValueError::Needs("--wait-at-most"));
    }

    let keep_for = errors.duration("--keep-for", args.keep_for.as_deref());
    if keep_for.is_some() && on_exit.is_some_and(|policy| policy != OnExit::Exit) {
        errors.add("--keep-for", ValueError::Needs("--on-exit exit"));
    }
    if keep_for.is_some_and(|time| time > MAX_KEEP) {
        errors.add("--keep-for", ValueError::TooLarge);
    }
    let keep_after = errors.check("--keep-after", choice(&args.keep_after, &KEEP_AFTER));

    let if_held = match args.if_held.as_deref() {
        Some(text) => errors.check("--if-held", code(text)),
        None => Some(0),
    };
    Some(Once {
        wait_at_most: errors.duration("--wait-at-most", args.wait_at_most.as_deref()),
        if_held: if_held?,
        keep_for,
        keeps_after_failure: keep_after?,
    })
}

/// Parses an exit code.
fn code(text: &str) -> Result<u8, ValueError> {
    plain(text)?.parse().map_err(|_| ValueError::Code)
}

fn on_lost(text: &str) -> Result<OnLost, ValueError> {
    let text = plain(text)?.to_ascii_lowercase();
    match (text.as_str(), text.strip_prefix("signal=")) {
        ("stop", _) => Ok(OnLost::Stop),
        ("exit", _) => Ok(OnLost::Exit),
        (_, Some(name)) => signal(name).map(OnLost::Signal),
        _ => Err(ValueError::Invalid("must be one of: stop, signal=SIG, exit")),
    }
}

/// Parses a signal name, with or without the `SIG` prefix.
fn signal(name: &str) -> Result<Signal, ValueError> {
    let name = plain(name)?;
    choice(user_text::after(name, "SIG").unwrap_or(name), &SIGNALS)
}

/// Warns about arguments that an editor has probably altered. They are still passed on unchanged.
fn warn_of_odd_words(flag: &str, words: &[OsString], errors: &mut ConfigErrors) {
    let is_curly = |ch: char| !ch.is_ascii() && user_text::QUOTES.contains(&ch);
    let is_odd = |word: &str| word.starts_with(is_curly) || word.ends_with(['\r', '\u{a0}', '\u{200b}', '\u{feff}']);
    if let Some(at) = words.iter().position(|word| word.to_str().is_some_and(is_odd)) {
        let odd = "begins with a typographic quote, or ends in a CR or an invisible character";
        errors.warn(format!("{flag}: word {} {odd}: is that right?", at + 1));
    }
}

fn hook(flag: &'static str, text: Option<&str>, errors: &mut ConfigErrors) -> Option<Vec<OsString>> {
    errors.check(flag, words(text)).inspect(|words| warn_of_odd_words(flag, words, errors))
}

/// Splits a hook into arguments. Returns an empty list if there is no hook.
fn words(text: Option<&str>) -> Result<Vec<OsString>, ValueError> {
    let Some(text) = text else { return Ok(Vec::new()) };
    match user_text::words(text) {
        None => Err(ValueError::OpenQuote),
        Some(words) if words.is_empty() => Err(ValueError::Empty),
        Some(words) => Ok(words.into_iter().map(OsString::from).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_has_a_name_with_or_without_sig() {
        assert_eq!(signal("TERM").unwrap(), Signal::TERM);
        assert_eq!(signal("SigQuit").unwrap(), Signal::QUIT);
        for bad in ["", "9", "STOP", "SIGSIGTERM"] {
            assert!(signal(bad).is_err(), "{bad}");
        }
        assert_eq!(on_lost("signal=USR1").unwrap(), OnLost::Signal(Signal::USR1));
        assert!(on_lost("signal=").is_err());
        assert!(on_lost("USR1").is_err());
    }

    #[test]
    fn a_command_is_split_as_a_shell_splits_it() {
        assert_eq!(words(None).unwrap(), [""; 0]);
        assert_eq!(words(Some("notify --to 'the team' \"a b\"")).unwrap(), ["notify", "--to", "the team", "a b"]);
        assert_eq!(words(Some("sh -c 'echo $HOME'")).unwrap(), ["sh", "-c", "echo $HOME"]);
        assert_eq!(words(Some("it's")).unwrap_err().to_string(), "has an unclosed quote");
        assert_eq!(words(Some("  ")).unwrap_err().to_string(), "is empty");
    }
}
