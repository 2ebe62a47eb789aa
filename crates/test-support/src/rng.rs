//! Reproducible randomness, and the scale of a test run.

use std::time::Duration;

use crate::figures::{numeric_setting, setting};

use test_model::rng::Rng64;

/// The simulator's random number generator, with half-open ranges.
#[derive(Clone, Debug)]
pub struct Rng(Rng64);

impl Rng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self(Rng64::new(seed))
    }

    /// Creates a generator and prints its seed, so that a failure can be reproduced. The seed is `SEED` if that is set.
    /// Otherwise it follows from the test's name, so that every CI run has the same inputs. `SCALE=soak` adds the
    /// `SOAK_SEED` that `scripts/test` draws for a run and its retries, or else the boot clock.
    pub fn seeded(test: &str) -> Self {
        let of_name = test.bytes().fold(0, |seed: u64, byte| seed.wrapping_mul(31).wrapping_add(u64::from(byte)));
        let of_run = selection().pick(0, numeric_setting("SOAK_SEED").unwrap_or_else(super::boot_micros));
        let seed = numeric_setting("SEED").unwrap_or(of_name.wrapping_add(of_run));
        println!("{test}: SEED={seed}");
        Self::new(seed)
    }

    /// Returns the next 64 bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next()
    }

    /// Returns a uniform value in `low..high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        assert!(low < high, "an empty range");
        self.0.between(low, high - 1)
    }

    /// Returns an index below `count`.
    pub fn index(&mut self, count: usize) -> usize {
        usize::try_from(self.between(0, count as u64)).expect("the index fits in usize")
    }

    /// Returns a uniform duration in `low..high`.
    pub fn duration(&mut self, low: Duration, high: Duration) -> Duration {
        Duration::from_micros(self.between(micros(low), micros(high)))
    }

    /// Returns true with a probability of 1/`n`.
    pub fn one_in(&mut self, n: u64) -> bool {
        self.between(0, n) == 0
    }

    /// Picks one of the items.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.index(items.len())]
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).expect("the duration fits in u64")
}

/// The size of a test run: `SCALE=ci` (the default) or `SCALE=soak`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// A run of minutes, for every change.
    Ci,
    /// An overnight run.
    Soak,
}

impl Scale {
    /// Returns the value for this scale.
    pub fn pick<T>(self, ci: T, soak: T) -> T {
        match self {
            Self::Ci => ci,
            Self::Soak => soak,
        }
    }
}

/// Returns the scale for rounds and durations, which `SOAK=short` reduces to that of CI.
pub fn scale() -> Scale {
    match setting("SOAK").as_deref() {
        None => selection(),
        Some("short") => Scale::Ci,
        Some(other) => panic!("SOAK must be short or unset, not {other}"),
    }
}

/// Returns the scale for the choice of seeds and servers, from the environment variable `SCALE`.
pub fn selection() -> Scale {
    match setting("SCALE").as_deref() {
        None | Some("ci") => Scale::Ci,
        Some("soak") => Scale::Soak,
        Some(other) => panic!("SCALE must be ci or soak, not {other}"),
    }
}
