//! The messages for the user.

use std::fmt::Display;

use serde_json::Value;

use super::fields::title;

/// The findings so far. All problems are collected, so that the user can fix them in one pass.
#[derive(Default)]
pub(super) struct Report {
    /// The reasons to reject the input.
    pub(super) problems: Vec<String>,
    /// The choices that were made.
    pub(super) notes: Vec<String>,
    /// The differences from the original that may need the user's action.
    pub(super) warnings: Vec<String>,
}

impl Report {
    /// Rejects the input. The text names the field and the remedy.
    pub(super) fn reject(&mut self, object: &Value, text: impl Display) {
        self.problems.push(format!("{}: {text}", title(object)));
    }

    pub(super) fn note(&mut self, text: impl Display) {
        self.notes.push(text.to_string());
    }

    pub(super) fn warn(&mut self, text: impl Display) {
        self.warnings.push(format!("warning: {text}"));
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
