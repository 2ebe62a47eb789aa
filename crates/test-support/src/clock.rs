//! Clocks that a test can shift for individual processes, through the preloaded library in `tests/programs/clock-shim`.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::setup::cache;
use super::temp::TempDir;

/// The clocks of all processes that are started with [`Self::env`].
#[derive(Debug)]
pub struct ShiftedClock {
    directory: TempDir,
}

impl ShiftedClock {
    /// Creates a clock that is `offset_us` microseconds ahead and runs `rate_ppm` ppm fast.
    pub fn new(offset_us: i64, rate_ppm: i64) -> Self {
        let clock = Self { directory: TempDir::new() };
        clock.set(offset_us, rate_ppm);
        clock
    }

    /// Sets the wall clock's offset and rate. Processes pick up the change within a few milliseconds.
    pub fn set(&self, offset_us: i64, rate_ppm: i64) {
        self.write(&format!("{offset_us} {rate_ppm}\n"));
    }

    /// Makes the monotonic clock lag by `duration` in total, as after a suspend of the host.
    pub fn stood_still(&self, duration: Duration) {
        self.write(&format!("0 0 {}\n", duration.as_micros()));
    }

    /// Stops the monotonic clock until the next change.
    pub fn stand_still(&self) {
        let now = clock_gettime(ClockId::Monotonic);
        self.write(&format!("0 0 0 {}\n", now.tv_sec * 1_000_000 + now.tv_nsec / 1000));
    }

    fn write(&self, text: &str) {
        // Rename the file into place, so that no process reads a partial write.
        let next = self.directory.write("next", text);
        std::fs::rename(next, self.directory.join("clock")).expect("the temporary directory is writable");
    }

    /// Sets the wall clock `ahead` of the real time, at the normal rate.
    pub fn step_to(&self, ahead: Duration) {
        self.set(i64::try_from(ahead.as_micros()).expect("the step fits in i64"), 0);
    }

    /// Returns the environment variables that make a process use this clock.
    pub fn env(&self) -> [(String, String); 2] {
        let library = cache().join("clock-shim/clock_shim.so");
        assert!(library.exists(), "{} is missing: run scripts/setup", library.display());
        let text = |path: std::path::PathBuf| path.to_str().expect("the path is UTF-8").to_owned();
        [("LD_PRELOAD".to_owned(), text(library)), ("CLOCK_SHIM".to_owned(), text(self.directory.join("clock")))]
    }
}
