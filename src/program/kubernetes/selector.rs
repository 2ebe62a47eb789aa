//! An equality-based label selector, as a Service has.

use super::pod::{LEADER, ROLE};
use crate::api_server::notation::is_object_name;

/// The labels that a pod must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector(String);

impl Selector {
    /// Parses comma-separated `KEY=VALUE` pairs. As in kubectl, blanks around a key or value do not count.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let labels: Option<Vec<String>> = text.split(',').map(parse_label).collect();
        Some(Self(labels?.join(",")))
    }

    /// Returns the selector in the syntax of the API.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if the selector has the leader's role label.
    #[must_use]
    pub fn has_role(&self) -> bool {
        self.labels().any(|label| label == (ROLE, LEADER))
    }

    /// Returns true if the selector has a role that no leader's pod has.
    #[must_use]
    pub fn has_other_role(&self) -> bool {
        self.labels().any(|(key, value)| key == ROLE && value != LEADER)
    }

    pub(super) fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.split(',').filter_map(|label| label.split_once('='))
    }
}

fn parse_label(label: &str) -> Option<String> {
    let (key, value) = label.split_once('=')?;
    let key = key.trim();
    let value = value.trim();

    let name = match key.split_once('/') {
        Some((prefix, name)) if is_object_name(prefix) => name,
        Some(_) => return None,
        None => key,
    };
    (!name.is_empty() && is_label_text(name) && is_label_text(value)).then(|| format!("{key}={value}"))
}

/// Returns true if `text` is a valid label value or the name part of a label key.
fn is_label_text(text: &str) -> bool {
    let is_end = |byte: Option<&u8>| byte.is_none_or(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    bytes.len() <= 63
        && is_end(bytes.first())
        && is_end(bytes.last())
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_around_keys_and_values_do_not_count() {
        assert_eq!(Selector::parse("app = web,\r\n tier=1 ").unwrap().as_str(), "app=web,tier=1");
    }

    #[test]
    fn a_selector_is_made_of_labels_with_a_value() {
        for (text, is_ok) in [
            ("app=web", true),
            ("app.kubernetes.io/instance=my-app,app.kubernetes.io/component=replica", true),
            ("app=", true),
            ("app", false),
            ("=web", false),
            ("app=web,", false),
            ("app!=web", false),
            ("app in (web)", false),
            ("app==web", false),
            ("a b=web", false),
            ("A_/x=web", false),
            ("app=-web", false),
        ] {
            assert_eq!(Selector::parse(text).is_some(), is_ok, "{text}");
        }
    }
}
