//! References to environment variables, such as `$(NAME)`, which the kubelet expands in commands and values.

/// Linux's limit on one argument or environment variable. Nested references can grow exponentially.
const MAX_EXPANDED: usize = 128 << 10;

/// Protects text from the kubelet's expansion.
pub(super) fn escape(text: &str) -> String {
    text.replace('$', "$$")
}

/// Expands `$(NAME)` and `$$` as the kubelet does. A reference to an unknown name stays.
pub(super) fn expand<'a>(text: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> String {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$')
        && expanded.len() < MAX_EXPANDED
    {
        expanded.push_str(before);
        if let Some((name, after)) = after.strip_prefix('(').and_then(|after| after.split_once(')')) {
            match value_of(name) {
                Some(value) => expanded.push_str(value),
                None => expanded.extend(["$(", name, ")"]),
            }
            rest = after;
        } else {
            expanded.push('$');
            rest = after.trim_prefix('$');
        }
    }
    expanded + rest
}

/// Expands `$NAME` and `${NAME}`, approximately as a shell does. A reference to an unknown name stays.
pub(super) fn expand_as_shell<'a>(text: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> String {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$')
        && expanded.len() < MAX_EXPANDED
    {
        expanded.push_str(before);
        let reference = after.trim_prefix('{');
        let after_name = reference.trim_start_matches(|ch: char| ch.is_ascii_alphanumeric() || ch == '_');
        if let Some(value) = value_of(&reference[..reference.len() - after_name.len()]) {
            expanded.push_str(value);
            rest = after_name.trim_prefix('}');
        } else {
            expanded.push('$');
            rest = after;
        }
    }
    expanded + rest
}
