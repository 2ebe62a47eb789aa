//! The line protocol between the benchmark and each side. The Go peer implements it too
//! (`tests/programs/go-redsync/side.go`).
//!
//! ```text
//! take MILLISECONDS       lock and unlock repeatedly for this time, and at least once
//! hold MICROSECONDS       lock, and set the pause before each later extend
//! extend MILLISECONDS     extend repeatedly for this time
//! free                    unlock
//! ```
//!
//! The response is `ok`, or `failed` and a reason. It is preceded by lines such as `extend 231 240`, which give the
//! durations of steps in microseconds.

use std::io::{BufRead, Write};
use std::time::Duration;

use redleader::clock::{BootTimer, now};

/// A step that takes at least this long is reported immediately, since the next one may never return.
const SLOW: Duration = Duration::from_millis(50);

/// A lock implementation under test.
pub(crate) trait Side {
    async fn take(&mut self, time: Duration, samples: &mut Samples) -> Result<(), String>;
    async fn hold(&mut self, rest: Duration) -> Result<(), String>;
    async fn extend(&mut self, time: Duration, samples: &mut Samples) -> Result<(), String>;
    async fn free(&mut self) -> Result<(), String>;
}

/// The durations of steps, in microseconds.
#[derive(Debug, Default)]
pub(crate) struct Samples(Vec<(&'static str, u128)>);

impl Samples {
    pub(crate) fn add(&mut self, step: &'static str, took: Duration) {
        self.0.push((step, took.as_micros()));
        if took >= SLOW {
            self.report();
        }
    }

    /// Prints and clears the samples.
    pub(crate) fn report(&mut self) {
        for step in ["acquire", "extend", "release"] {
            let taken: Vec<String> =
                self.0.iter().filter(|sample| sample.0 == step).map(|(_, micros)| micros.to_string()).collect();
            if !taken.is_empty() {
                say(&format!("{step} {}", taken.join(" ")));
            }
        }
        self.0.clear();
    }
}

/// Serves requests from standard input until EOF.
pub(crate) async fn serve(mut side: impl Side) {
    let mut samples = Samples::default();
    for line in std::io::stdin().lock().lines() {
        let line = line.unwrap();
        let (word, number) = line.split_once(' ').unwrap_or((&line, "0"));
        let number = number.parse().unwrap();
        let time = Duration::from_millis(number);
        let done = match word {
            "take" => side.take(time, &mut samples).await,
            "hold" => side.hold(Duration::from_micros(number)).await,
            "extend" => side.extend(time, &mut samples).await,
            "free" => side.free().await,
            _ => Err(format!("{word} is not a request")),
        };
        samples.report();
        match done {
            Ok(()) => say("ok"),
            Err(err) => say(&format!("failed {}", err.replace('\n', " "))),
        }
    }
}

pub(crate) fn say(line: &str) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}").and_then(|()| out.flush()).unwrap();
}

/// Sleeps with microsecond precision.
pub(crate) async fn rest(timer: &BootTimer, duration: Duration) {
    if !duration.is_zero() {
        timer.arm(now() + duration).unwrap();
        timer.fired().await.unwrap();
    }
}
