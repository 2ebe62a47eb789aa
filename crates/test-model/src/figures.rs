//! Reporting of measurements, and test settings from environment variables.

use std::io::Write;
use std::str::FromStr;

/// Returns an environment variable if it is set and not empty.
#[expect(clippy::disallowed_methods, reason = "the rule covers product code, not test settings")]
pub fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns a numeric [`setting`]. Panics on other text, because a mistyped seed would replay another run.
pub fn numeric_setting<T: FromStr>(name: &str) -> Option<T> {
    setting(name).map(|text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text}")))
}

/// Prints a figure, and appends it to the file that `REDLEADER_FIGURES` names, for the summary of `make test-all`.
pub fn figure(name: &str, text: &str) {
    let line = format!("{name}: {text}");
    println!("{line}");
    if let Err(error) = append("REDLEADER_FIGURES", &line) {
        println!("cannot append to the figures file: {error}");
    }
}

/// Appends a line to the file that this environment variable names, if it is set.
pub fn append(variable: &str, line: &str) -> std::io::Result<()> {
    let Some(path) = setting(variable) else { return Ok(()) };
    std::fs::OpenOptions::new().create(true).append(true).open(path)?.write_all(format!("{line}\n").as_bytes())
}

/// Returns the p-th percentile (nearest rank) of unsorted samples, or `None` if there are none.
pub fn percentile(samples: &[f64], p: u32) -> Option<f64> {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = (sorted.len() * p as usize).div_ceil(100).max(1);
    sorted.get(rank - 1).copied()
}
