//! Helpers for typed and pasted values, which may contain invisible characters, quotes or comments.

/// Returns true for an invisible character that is not white space, such as a zero-width or bidirectional control.
#[must_use]
pub(crate) fn is_invisible(ch: char) -> bool {
    matches!(
        ch,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}'
            | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}'
    )
}

/// Straight and typographic quotes.
pub(crate) const QUOTES: [char; 17] = [
    '"', '\'', '\u{b4}', '\u{ab}', '\u{bb}', '\u{2018}', '\u{2019}', '\u{201a}', '\u{201b}', '\u{201c}', '\u{201d}',
    '\u{201e}', '\u{201f}', '\u{2039}', '\u{203a}', '\u{ff02}', '\u{ff07}',
];

/// Returns true for white space or an invisible character.
#[must_use]
pub(crate) fn is_space_or_invisible(ch: char) -> bool {
    ch.is_whitespace() || is_invisible(ch)
}

/// Trims white space and invisible characters.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(is_space_or_invisible)
}

/// Returns true if the text is in quotes, which a shell removes but an env file may keep.
#[must_use]
pub(crate) fn is_quoted(text: &str) -> bool {
    text.strip_prefix(QUOTES).is_some_and(|rest| rest.ends_with(QUOTES))
}

/// Returns the position of the first `#` that follows white space.
#[must_use]
pub(crate) fn comment_start(text: &str) -> Option<usize> {
    text.match_indices('#').map(|(at, _)| at).find(|at| text[..*at].ends_with(char::is_whitespace))
}

/// Returns true if a comment follows the value.
#[must_use]
pub(crate) fn has_comment(text: &str) -> bool {
    comment_start(text).is_some()
}

/// Returns true if the text contains `$NAME`, `${NAME}` or `$(NAME)`.
#[must_use]
pub(crate) fn has_variable(text: &str) -> bool {
    let begins_name = |ch: char| ch.is_ascii_alphabetic() || "_{(".contains(ch);
    text.split('$').skip(1).any(|rest| rest.starts_with(begins_name))
}

/// Detects a placeholder that Kubernetes, a shell or a template has not expanded.
pub(crate) fn is_placeholder(text: &str) -> bool {
    let is_between = |(open, close)| text.starts_with(open) && text.ends_with(close);
    [("$(", ")"), ("${", "}"), ("{{", "}}"), ("<", ">")].into_iter().any(is_between)
        || text.strip_prefix('$').is_some_and(is_variable_name)
}

/// Returns true for a name in the style of an environment variable.
pub(super) fn is_variable_name(name: &str) -> bool {
    name.len() > 1 && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
}

/// Strips a prefix, ignoring ASCII case.
#[must_use]
pub(crate) fn after<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let (head, rest) = text.split_at_checked(prefix.len())?;
    head.eq_ignore_ascii_case(prefix).then_some(rest)
}

/// Splits a comma-separated list. Allows one trailing comma, which template loops often leave.
pub(crate) fn items(text: &str) -> impl Iterator<Item = &str> {
    text.trim_suffix(',').split(',').map(trim)
}

/// Splits a command like a shell, with quoting but without expansion. Returns `None` if a quote is not closed.
#[cfg(feature = "program")]
#[must_use]
pub(crate) fn words(command: &str) -> Option<Vec<String>> {
    let command = command.trim_start_matches(is_space_or_invisible).trim_end_matches(['\r', '\n']);
    shlex::split(&command.replace("\r\n", "\n"))
}
