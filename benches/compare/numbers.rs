//! Samples and their formatting.

use test_support::{percentile, setting};

/// With fewer samples, p99 would be merely the largest one.
const MIN_SAMPLES_FOR_P99: usize = 100;

/// One side's durations for one step, in milliseconds.
#[derive(Clone, Debug, Default)]
pub struct Taken {
    pub samples: Vec<f64>,
    /// The reason why sampling stopped: a timeout, a failure, or an unsupported step.
    pub trouble: Option<String>,
}

impl Taken {
    pub fn p(&self, p: u32) -> Option<f64> {
        percentile(&self.samples, p)
    }

    pub fn median(&self) -> String {
        self.p(50).map_or_else(|| "–".to_owned(), short)
    }

    fn has_p99(&self) -> bool {
        self.samples.len() >= MIN_SAMPLES_FOR_P99
    }

    /// Formats `p50 / p99`, p50 alone for few samples, or the reason why sampling stopped.
    pub fn summary(&self) -> String {
        match (self.p(99), &self.trouble) {
            (_, Some(trouble)) => trouble.clone(),
            (Some(tail), None) if self.has_p99() => format!("{} / {}", self.median(), short(tail)),
            _ => self.median(),
        }
    }

    /// Formats the ratios of p50 and p99 to the fastest of `others` at each percentile, or only p50 for few samples.
    pub fn ratio_to(&self, others: &[&Self]) -> String {
        let finished = || others.iter().filter(|other| other.trouble.is_none() && !other.samples.is_empty());
        let have_p99 = self.has_p99() && finished().all(|other| other.has_p99());
        let ratio = |p| {
            let fastest = finished().filter_map(|other| other.p(p));
            let fastest = fastest.min_by(f64::total_cmp).filter(|fastest| *fastest > 0.0)?;
            let ratio = self.p(p)? / fastest;
            Some(format!("{ratio:.*}", if ratio < 0.1 { 3 } else { 2 }))
        };
        match (ratio(50), ratio(99), &self.trouble) {
            (Some(median), Some(tail), None) if have_p99 => format!("{median} / {tail}"),
            (Some(median), _, None) => median,
            _ => "–".to_owned(),
        }
    }
}

/// Returns the number of runs that `RUNS` asks for, or else the default.
pub fn number_of_runs(default: usize) -> usize {
    setting("RUNS").map_or(default, |runs| runs.parse().expect("RUNS is a number"))
}

/// Returns the cells of a comparison: each side's durations, their ratio, and the sample counts.
pub fn compared(ours: &Taken, theirs: &Taken) -> [String; 4] {
    let samples = format!("{}, {}", ours.samples.len(), theirs.samples.len());
    [ours.summary(), theirs.summary(), ours.ratio_to(&[theirs]), samples]
}

/// Formats a number with about three significant digits.
pub fn short(number: f64) -> String {
    let digits = match number {
        ..10.0 => 2,
        10.0..100.0 => 1,
        _ => 0,
    };
    format!("{number:.digits$}")
}

/// Formats a Markdown table.
pub fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let line = |cells: Vec<&str>| format!("| {} |\n", cells.join(" | "));
    let mut text = line(head.to_vec()) + &format!("|{}\n", "---|".repeat(head.len()));
    for row in rows {
        text += &line(row.iter().map(String::as_str).collect());
    }
    text
}
