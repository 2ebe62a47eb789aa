//! Hints for a password or user name that a server has rejected. Credentials are always tried unchanged first.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;

use super::user_text;

/// A test for a likely mistake, and its description.
type Mistake = (fn(&str) -> bool, &'static str);

/// The likely mistakes. The first match wins.
const MISTAKES: [Mistake; 14] = [
    (str::is_empty, "is empty"),
    (|text| text.contains(['\n', '\r']), "has more than one line"),
    (|text| text.trim() != text, "begins or ends with white space"),
    (|text| text.contains(is_hidden), "has an invisible character"),
    (|text| user_text::is_quoted(text.trim_end_matches([',', ';'])), "is in quotes"),
    (|text| text.ends_with("\\n"), "ends with a backslash and an n"),
    (user_text::has_comment, "includes what looks like a comment"),
    (user_text::is_placeholder, "is an unexpanded variable"),
    (|text| text.contains("://") || text.starts_with('/') && text[1..].contains('/'), "looks like a URL or a path"),
    (is_setting, "includes what looks like the name of a setting"),
    (has_user_prefix, "looks like USER:PASSWORD, but user name and password are separate settings"),
    (is_base64, "looks like base64, as under `data` in a Secret, and is not decoded"),
    (|text| percent_decode_str(text).count() < text.len(), "looks percent-encoded, and is sent with its `%`"),
    (|text| !text.is_ascii(), "has characters outside of ASCII, which an editor may have changed"),
];

/// Describes a likely mistake in a credential, without quoting it.
pub(crate) fn likely_mistake(text: &str) -> Option<&'static str> {
    MISTAKES.iter().find(|(fits, _)| fits(text)).map(|(_, words)| *words)
}

fn is_hidden(ch: char) -> bool {
    !matches!(ch, ' ' | '\t') && (ch.is_control() || user_text::is_space_or_invisible(ch))
}

/// Detects a whole line from an env file, YAML, JSON or redis.conf.
fn is_setting(text: &str) -> bool {
    text.trim_end_matches('=').split_once(['=', ':', ' ']).is_some_and(|(name, _)| {
        let lower = name.to_ascii_lowercase();
        user_text::is_variable_name(name)
            || ["pass", "auth", "secret", "export"].iter().any(|word| lower.contains(word))
    })
}

/// Detects the credentials part of a URL, such as `default:PASSWORD` or `:PASSWORD`.
fn has_user_prefix(text: &str) -> bool {
    text.split_once(':')
        .is_some_and(|(user, _)| user.chars().all(|ch| ch.is_ascii_alphanumeric() || "-_.".contains(ch)))
}

/// Detects base64 that decodes to text. Many valid passwords are base64 of random bytes.
fn is_base64(text: &str) -> bool {
    let decoded = STANDARD.decode(text).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    decoded.is_some_and(|decoded| !decoded.trim_end().contains(char::is_control))
}
