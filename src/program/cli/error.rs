//! Renders clap's errors, redacting any argument that may be a secret.

use std::ffi::{OsStr, OsString};

use clap::CommandFactory as _;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::command::Cli;
use super::suggestions::similar_name;
use crate::input::path::PEM_TEXT;
use crate::program::output::exit::ExitCode;

/// The outcome of parsing when there is no command to run: help, the version, or a usage error.
#[derive(Debug)]
pub struct Stop {
    /// The text to print.
    pub text: String,
    /// `Success` for `--help` and `--version`, which print to stdout; `Refused` for errors, which print to stderr.
    pub code: ExitCode,
}

pub(super) fn stop(mut error: clap::Error, arguments: &[OsString]) -> Stop {
    let is_help = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
    let code = if is_help { ExitCode::Success } else { ExitCode::Refused };

    // clap's suggestion would echo the argument, and advise passing it to CMD.
    error.remove(ContextKind::Suggested);
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(given)) = error.get(kind)
            && !may_be_echoed(error.kind(), kind, given)
        {
            error.insert(kind, ContextValue::String(NOT_SHOWN.to_owned()));
        }
    }
    suggest(&mut error, arguments);

    let mut text = error.render().to_string();
    let line_end = text.find('\n').unwrap_or(text.len());
    if error.kind() == ErrorKind::UnknownArgument {
        text.insert_str(line_end, &position_of_unknown(arguments));
    } else if error.kind() == ErrorKind::InvalidUtf8 {
        text.replace_range(..line_end, &not_utf8(arguments));
    }
    Stop { text, code }
}

/// Adds the flag or subcommand that was probably meant. Unlike clap's own search, this one leaves out hidden ones, and
/// sees only the text that may be echoed.
fn suggest(error: &mut clap::Error, arguments: &[OsString]) {
    let mut cli = Cli::command();
    if let Some(ContextValue::String(given)) = error.get(ContextKind::InvalidSubcommand) {
        let names = cli.get_subcommands().filter(|it| !it.is_hide_set()).map(clap::Command::get_name);
        if let Some(name) = similar_name(given, names.chain(["help"])) {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::String(name.to_owned()));
        }
    } else if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(given)) = error.get(ContextKind::InvalidArg)
    {
        // This adds --help and --version.
        cli.build();
        let command = arguments.get(1).and_then(|name| cli.find_subcommand(name)).unwrap_or(&cli);
        let flags = command.get_arguments().filter(|it| !it.is_hide_set()).filter_map(clap::Arg::get_long);
        if let Some(flag) = similar_name(given.trim_start_matches('-'), flags) {
            error.insert(ContextKind::SuggestedArg, ContextValue::String(format!("--{flag}")));
        }
    }
}

/// Returns the subcommand named in `arguments`. Falls back to `run`, which has nearly all flags.
fn subcommand(arguments: &[OsString]) -> clap::Command {
    let command = Cli::command();
    let name = arguments.get(1).map_or(OsStr::new("run"), OsString::as_os_str);
    let found = command.find_subcommand(name).or_else(|| command.find_subcommand("run"));
    found.expect("the `run` subcommand exists").clone()
}

/// Identifies the unexpected argument by position, since its text may be a secret.
fn position_of_unknown(arguments: &[OsString]) -> String {
    let is_unknown = |count: usize| {
        let parsed = Cli::command().try_get_matches_from(&arguments[..count]);
        parsed.is_err_and(|error| error.kind() == ErrorKind::UnknownArgument)
    };

    // Binary search works because every prefix that includes the unknown argument fails to parse.
    let mut fits = 0;
    let mut fails = arguments.len();
    while fails - fits > 1 {
        let middle = fits.midpoint(fails);
        if is_unknown(middle) { fails = middle } else { fits = middle }
    }

    format!("\n  it is argument {} after `redleader`{}", fails - 1, hint(arguments, fails - 1))
}

/// Returns a hint about the likely intent of the unexpected argument.
fn hint(arguments: &[OsString], at: usize) -> String {
    let given = arguments[at].to_string_lossy();
    if given.starts_with("-----") {
        return format!("; it is {PEM_TEXT}");
    }
    if given.starts_with('-') {
        return String::new();
    }
    if given.starts_with(['\u{2010}', '\u{2011}', '\u{2012}', '\u{2013}', '\u{2014}', '\u{2015}', '\u{2212}']) {
        return "; it begins with a dash character, but a flag needs two hyphens".to_owned();
    }

    let before = arguments[at - 1].to_str().and_then(|flag| flag.strip_prefix("--"));
    let takes_equals = |arg: &&clap::Arg| arg.is_require_equals_set() && before.is_some() && arg.get_long() == before;
    let subcommand = subcommand(arguments);
    let switch = subcommand.get_arguments().find(takes_equals).and_then(clap::Arg::get_long);

    let guess = match subcommand.get_name() {
        "run" => Some("if it is the program to run, put `--` before it"),
        "inject" => Some("the manifests come from stdin, as in `< app.yaml`, and the app's command follows `--`"),
        "status" | "replicas" | "doctor" => Some("if it is the lock's name, put --lock before it"),
        "wait" => Some("it needs its flag: --lock, --for, --timeout or --workload"),
        "resign" => Some("resign acts on the local replica, and --to names its successor"),
        "drain" => Some("drain acts on the local replica, and --undo reverts it"),
        _ => None,
    };

    match (switch, guess) {
        // These values are safe to echo.
        (Some(flag), _) if ["on", "off", "true", "false"].contains(&given.as_ref()) => {
            format!("; write it with a `=`: --{flag}={given}")
        }
        (Some(flag), None) => format!("; a value of --{flag} needs a `=`: --{flag}=on"),
        (Some(flag), Some(guess)) => format!("; a value of --{flag} needs a `=`: --{flag}=on; {guess}"),
        (None, Some(guess)) => format!("; {guess}"),
        (None, None) => String::new(),
    }
}

/// Returns the error line for invalid UTF-8, naming arguments by position and environment variables by name.
fn not_utf8(arguments: &[OsString]) -> String {
    let is_flag = |argument: &OsString, flag: &str| {
        let rest = argument.as_encoded_bytes().strip_prefix(flag.as_bytes());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(b"="))
    };

    // Arguments after `--` belong to CMD and need not be UTF-8.
    let own = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
    let own = &arguments[..own];
    let in_arguments = own.iter().zip(0..).filter(|(argument, _)| argument.to_str().is_none());
    let mut sources: Vec<String> =
        in_arguments.map(|(_, position)| format!("argument {position} after `redleader`")).collect();

    for arg in subcommand(arguments).get_arguments() {
        let Some(variable) = arg.get_env() else { continue };
        let flag = format!("--{}", arg.get_long().unwrap_or_default());
        if own.iter().any(|argument| is_flag(argument, &flag)) {
            continue;
        }
        if std::env::var_os(variable).is_some_and(|value| value.to_str().is_none()) {
            sources.push(variable.to_string_lossy().into_owned());
        }
    }

    let verb = if sources.len() == 1 { "is" } else { "are" };
    format!("error: {} {verb} not valid UTF-8", sources.join(", "))
}

const NOT_SHOWN: &str = "(not shown: it may hold a secret)";

/// Returns true if `given` looks like a mistyped flag or subcommand. Anything else may be a URL with a password.
fn may_be_echoed(error: ErrorKind, kind: ContextKind, given: &str) -> bool {
    // clap names a known argument in its own notation, such as `--ttl <DURATION>` or `<DIR>`.
    if given.is_empty() || kind == ContextKind::InvalidArg && error != ErrorKind::UnknownArgument {
        return true;
    }
    let name = given.trim_start_matches("--");
    (given.starts_with("--") || kind == ContextKind::InvalidSubcommand)
        && name.bytes().all(|b| b.is_ascii_lowercase() || b == b'-')
}

#[cfg(test)]
mod tests {
    use super::super::parse::parse_from;
    use super::*;

    const SECRET: &str = "S3cr3t";

    fn rejected(words: &str) -> Stop {
        let words = words.split_whitespace().map(|word| word.replace("EMPTY", "").into());
        parse_from(std::iter::once("redleader".into()).chain(words)).err().unwrap()
    }

    #[test]
    fn a_misspelt_flag_is_shown_and_a_possible_secret_is_not() {
        for (words, shown) in [
            ("", "Usage"),
            ("run --redsi=redis://:S3cr3t@h", "--redsi"),
            ("run --redis redis://a redis://:S3cr3t@b", NOT_SHOWN),
            ("run --redis://:S3cr3t@b", NOT_SHOWN),
            ("run -redis://:S3cr3t@b", NOT_SHOWN),
            ("run redis://:S3cr3t@b", NOT_SHOWN),
            ("redis://:S3cr3t@b", NOT_SHOWN),
            ("stats", "stats"),
            ("run --ttl 1s --ttl S3cr3t", "--ttl"),
            ("run --redis", "--redis"),
            ("status --wach", "--wach"),
        ] {
            let stop = rejected(words);
            assert_eq!(stop.code, ExitCode::Refused, "{words}");
            assert!(stop.text.contains(shown), "{words}: {}", stop.text);
            assert!(!stop.text.contains(SECRET), "{words}: {}", stop.text);
        }
    }

    #[test]
    fn a_missing_value_is_reported_with_its_flag() {
        for (words, shown) in [
            ("run --lock", "--lock <NAME>"),
            ("status --lock job --ttl", "--ttl <DURATION>"),
            ("install EMPTY", "<DIR>"),
            ("install", "<DIR>"),
        ] {
            let text = rejected(words).text;
            assert!(text.contains(shown) && !text.contains(NOT_SHOWN), "{words}: {text}");
        }
        assert!(rejected("run --lock").text.contains("a value is required"));
        assert!(rejected("install EMPTY").text.contains("a value is required"));
    }

    #[test]
    fn an_unexpected_argument_comes_with_a_hint() {
        let program = "if it is the program to run, put `--` before it";
        for (words, hint) in [
            ("run --kube-label true", "argument 3 after `redleader`; write it with a `=`: --kube-label=true\n"),
            ("run --kube-events off --lock l", "write it with a `=`: --kube-events=off\n"),
            ("status --allow-unseen-failover on", "write it with a `=`: --allow-unseen-failover=on\n"),
            ("status --allow-unseen-failover yes", "a value of --allow-unseen-failover needs a `=`"),
            ("run --kube-label S3cr3t", program),
            ("run --redis-ca-file -----BEGIN_S3cr3t", "it is PEM text"),
            ("run --lock l S3cr3t", program),
            ("status --lock S3cr3t S3cr3t --verbose", "argument 4 "),
            ("run \u{2014}lock l", "it begins with a dash character"),
            ("status \u{2013}-lock=S3cr3t", "it begins with a dash character"),
            ("status redis://:S3cr3t@h", "argument 2 after `redleader`; if it is the lock's name, put --lock"),
        ] {
            let text = rejected(words).text;
            assert!(text.contains(hint) && !text.contains(SECRET), "{words}: {text}");
            assert_eq!(text.contains(program), hint == program, "{words}: {text}");
        }
    }

    #[test]
    fn an_argument_that_is_not_utf8_is_named_by_its_position() {
        use std::os::unix::ffi::OsStringExt as _;
        let word = |bytes: &[u8]| OsString::from_vec(bytes.to_vec());
        let words = [&b"redleader"[..], b"run", b"--lock", b"S3cr3t\xe9", b"--", b"x\xe9"].map(word);
        let text = parse_from(words).err().unwrap().text;
        assert!(text.starts_with("error: argument 3 after `redleader` is not valid UTF-8\n"), "{text}");
    }
}
