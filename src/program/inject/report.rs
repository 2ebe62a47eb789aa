//! The messages for the user.

use std::fmt::Display;

use super::object::Object;

/// The findings so far. All problems are collected, so that the user can fix them in one pass.
#[derive(Default)]
pub(super) struct Report {
    /// The reasons to reject the input.
    pub(super) problems: Vec<String>,
    /// The summary's first line, which says what was done.
    pub(super) heading: String,
    /// The behaviour of the install in each kind of outage.
    pub(super) outages: Vec<String>,
    dangers: Vec<String>,
    warnings: Vec<String>,
    minor: Vec<String>,
    notes: Vec<String>,
}

impl Report {
    /// Rejects the input. The text names the field and the remedy.
    pub(super) fn reject(&mut self, object: &Object<'_>, text: impl Display) {
        self.problems.push(format!("{}: {text}", object.title()));
    }

    /// Returns the typed fields of an object, or rejects the input because they cannot be read.
    pub(super) fn check<T>(&mut self, object: &Object<'_>, fields: Result<T, String>) -> Option<T> {
        fields.map_err(|problem| self.reject(object, problem)).ok()
    }

    /// Warns of a difference from the single pod that can weaken security or damage data.
    pub(super) fn warn_of_danger(&mut self, text: impl Display) {
        self.dangers.push(format!("warning: {text}"));
    }

    /// Warns of a difference that can keep something from working.
    pub(super) fn warn(&mut self, text: impl Display) {
        self.warnings.push(format!("warning: {text}"));
    }

    /// Names a difference that usually needs no action. All of them share one line.
    pub(super) fn mention(&mut self, text: impl Display) {
        self.minor.push(text.to_string());
    }

    /// Describes a choice that was made.
    pub(super) fn note(&mut self, text: impl Display) {
        self.notes.push(text.to_string());
    }

    /// Returns the lines of the summary, the most important ones first.
    pub(super) fn summary(self) -> Vec<String> {
        let minor = (!self.minor.is_empty()).then(|| format!("minor differences: {}", self.minor.join("; ")));
        [vec![self.heading], self.outages, self.dangers, self.warnings, Vec::from_iter(minor), self.notes].concat()
    }
}

/// Joins the first few names.
pub(super) fn list<T: Display>(names: impl IntoIterator<Item = T>) -> String {
    const SHOWN: usize = 20;
    let mut names = names.into_iter();
    let shown: Vec<String> = names.by_ref().take(SHOWN).map(|name| name.to_string()).collect();
    match names.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// Joins names after a noun, which is in the plural if there are several.
pub(super) fn named<T: Display>(noun: &str, names: &[T]) -> String {
    let plural = if names.len() == 1 { "" } else { "s" };
    format!("{noun}{plural} {}", list(names))
}
