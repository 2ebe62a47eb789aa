//! The explanation of why an app does not serve, and its two forms between processes.
//!
//! Its *text* is for people. Its *fields* travel alongside the text, and are what programs read.

use std::fmt;

/// The reason why a replica's app does not serve.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "program", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "camelCase"))]
pub struct AppFault {
    /// The cause.
    pub cause: String,
    /// The number of the app's consecutive failures on that replica. It is 0 during an ordinary start.
    pub failures: u32,
    /// The remedy, if the replica knows one.
    pub advice: Option<String>,
    /// True if the app is starting, and has not used up its start budget.
    pub is_starting: bool,
}

impl AppFault {
    /// Creates a fault of which only the cause is known.
    #[must_use]
    pub fn new(cause: impl Into<String>) -> Self {
        Self { cause: cause.into(), failures: 0, advice: None, is_starting: false }
    }

    /// Formats the tab-separated fields.
    #[must_use]
    pub fn to_fields(&self) -> String {
        let cause = as_field(&self.cause);
        let advice = as_field(self.advice.as_deref().unwrap_or_default());
        format!("{}\t{}\t{advice}\t{cause}", self.failures, self.is_starting)
    }

    /// Parses the output of [`AppFault::to_fields`]. Fields that a later version appends are ignored.
    #[must_use]
    pub fn from_fields<'a>(mut fields: impl Iterator<Item = &'a str>) -> Option<Self> {
        Some(Self {
            failures: fields.next()?.parse().ok()?,
            is_starting: fields.next()?.parse().ok()?,
            advice: Some(fields.next()?).filter(|advice| !advice.is_empty()).map(str::to_owned),
            cause: fields.next()?.to_owned(),
        })
    }
}

/// Formats the text.
impl fmt::Display for AppFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        if self.failures > 0 {
            write!(f, "; failures in a row: {}", self.failures)?;
        }
        self.advice.as_ref().map_or(Ok(()), |advice| write!(f, "; fix: {advice}"))
    }
}

/// Replaces the separators of fields and lines in free text, which can contain a path.
pub(crate) fn as_field(text: &str) -> String {
    text.replace(['\t', '\n'], " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_keep_a_cause_that_looks_like_the_other_parts() {
        let fault = AppFault { is_starting: true, ..AppFault::new("cannot read /a; failures in a row: 7; fix: b") };
        assert_eq!(AppFault::from_fields(fault.to_fields().split('\t')), Some(fault));
    }
}
