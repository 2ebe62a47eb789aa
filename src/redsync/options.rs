//! The options of a lock: those of Redsync v4, with their defaults.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;

use crate::clock::millis;
use crate::util::random;

/// The options of a [`Mutex`](crate::redsync::Mutex) or a [`LockHolder`](crate::redsync::LockHolder).
///
/// ```
/// use std::time::Duration;
/// use redleader::redsync::Options;
///
/// let options = Options::new()
///     .expiry(Duration::from_secs(60))
///     .tries(100)
///     .retry_delay(Duration::from_millis(100));
/// ```
#[derive(Clone)]
pub struct Options {
    pub(super) expiry: Duration,
    pub(super) tries: u32,
    pub(super) delay: Delay,
    pub(super) drift_factor: f64,
    pub(super) timeout_factor: f64,
    pub(super) value: Option<String>,
    pub(super) value_function: ValueFunction,
    pub(super) is_fail_fast: bool,
    pub(super) is_shuffled: bool,
    pub(super) creates_on_extend: bool,
}

type ValueFunction = Arc<dyn Fn() -> Result<String, Box<dyn Error + Send + Sync>> + Send + Sync>;

/// The delay before a retry.
#[derive(Clone)]
pub(super) enum Delay {
    /// A random number of milliseconds from 50 to 249.
    Random,
    Fixed(Duration),
    Function(Arc<dyn Fn(u32) -> Duration + Send + Sync>),
}

/// The default expiry of Redsync.
const EXPIRY: Duration = Duration::from_secs(8);

/// The shortest expiry that Redis supports.
const SHORTEST: Duration = Duration::from_millis(1);

impl Default for Options {
    fn default() -> Self {
        Self {
            expiry: EXPIRY,
            tries: 32,
            delay: Delay::Random,
            drift_factor: 0.01,
            timeout_factor: 0.05,
            value: None,
            value_function: Arc::new(random_value),
            is_fail_fast: false,
            is_shuffled: false,
            creates_on_extend: false,
        }
    }
}

impl Options {
    /// Returns the defaults of Redsync v4.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the expiry of the key (`WithExpiry`; default 8 s). It is truncated to whole milliseconds, with a minimum of
    /// 1 ms.
    #[must_use]
    pub fn expiry(mut self, expiry: Duration) -> Self {
        self.expiry = Duration::from_millis(millis(expiry)).max(SHORTEST);
        self
    }

    /// Sets the number of tries (`WithTries`; default 32). With the default delay, 32 tries take 1.5 to 7.8 s, which is
    /// too short to outlast a holder that crashed just after locking. Use `u32::MAX` to wait indefinitely. With 0,
    /// locking fails with [`MutexError::NoTries`](crate::redsync::MutexError::NoTries).
    #[must_use]
    pub const fn tries(mut self, tries: u32) -> Self {
        self.tries = tries;
        self
    }

    /// Sets a fixed delay before each retry (`WithRetryDelay`). The default is a random delay of 50 to 249 ms, so that
    /// waiting programs do not keep splitting the vote.
    #[must_use]
    pub fn retry_delay(mut self, delay: Duration) -> Self {
        self.delay = Delay::Fixed(delay);
        self
    }

    /// Sets a function that computes the delay from the retry number, starting at 1 (`WithRetryDelayFunc`). It runs in
    /// the task that waits for the lock.
    #[must_use]
    pub fn retry_delay_fn(mut self, delay: impl Fn(u32) -> Duration + Send + Sync + 'static) -> Self {
        self.delay = Delay::Function(Arc::new(delay));
        self
    }

    /// Sets the allowed clock drift as a fraction of the expiry, from 0 to 1 (`WithDriftFactor`; default 0.01). The
    /// lock's validity is shortened by that much. NaN selects the default.
    #[must_use]
    pub fn drift_factor(mut self, factor: f64) -> Self {
        self.drift_factor = if factor.is_nan() { Self::default().drift_factor } else { factor.clamp(0.0, 1.0) };
        self
    }

    /// Sets the timeout of a try, and of its cleanup, as a non-negative fraction of the expiry (`WithTimeoutFactor`;
    /// default 0.05, which is 400 ms for 8 s). `extend`, `unlock` and `valid` use the node timeout. NaN selects the
    /// default.
    #[must_use]
    pub fn timeout_factor(mut self, factor: f64) -> Self {
        self.timeout_factor = if factor.is_nan() { Self::default().timeout_factor } else { factor.max(0.0) };
        self
    }

    /// Sets the value of a lock that another program acquired, to extend, unlock or check it from here (`WithValue`).
    /// Locking replaces the value.
    #[must_use]
    pub fn value(mut self, value: impl Into<String>) -> Self {
        self.value = Some(value.into()).filter(|value| !value.is_empty());
        self
    }

    /// Sets the function that generates lock values (`WithGenValueFunc`). The default is 16 random bytes in base64.
    /// Values must be unique. A retry gets a new value only if a node did not answer a cleanup, because the old value
    /// may still reach that node.
    #[must_use]
    pub fn value_fn<E: Into<Box<dyn Error + Send + Sync>>>(
        mut self,
        function: impl Fn() -> Result<String, E> + Send + Sync + 'static,
    ) -> Self {
        self.value_function = Arc::new(move || function().map_err(Into::into));
        self
    }

    /// Makes an operation fail as soon as a quorum has rejected it, without waiting for the slowest node
    /// (`WithFailFast`; default false). A successful operation always returns as soon as it has a quorum. The other
    /// nodes still get the request and any cleanup, in order.
    #[must_use]
    pub const fn fail_fast(mut self, is_fail_fast: bool) -> Self {
        self.is_fail_fast = is_fail_fast;
        self
    }

    /// Makes each mutex contact the nodes in its own random order (`WithShufflePools`; default false). The requests are
    /// sent in parallel, so the effect is small.
    #[must_use]
    pub const fn shuffle(mut self, is_shuffled: bool) -> Self {
        self.is_shuffled = is_shuffled;
        self
    }

    /// Makes an extend create the key where it is missing (`WithSetNXOnExtend`; default false). This repairs nodes that
    /// have lost the key. It also reacquires an expired lock, even if another program held it in between.
    #[must_use]
    pub const fn set_nx_on_extend(mut self, creates: bool) -> Self {
        self.creates_on_extend = creates;
        self
    }

    pub(super) fn drift(&self) -> Duration {
        scale(self.expiry, self.drift_factor)
    }

    pub(super) fn timeout(&self) -> Duration {
        scale(self.expiry, self.timeout_factor)
    }

    /// Generates a new value.
    pub(super) fn generate_value(&self) -> Result<String, Box<dyn Error + Send + Sync>> {
        let value = (self.value_function)()?;
        if value.is_empty() { Err("it is empty".into()) } else { Ok(value) }
    }
}

impl Delay {
    /// Returns the delay before retry number `retry`, starting at 1.
    pub(super) fn before(&self, retry: u32) -> Duration {
        match self {
            Self::Random => Duration::from_millis(50 + random::below(200)),
            Self::Fixed(delay) => *delay,
            Self::Function(function) => function(retry),
        }
    }
}

/// Multiplies a duration, saturating at `Duration::MAX`.
fn scale(whole: Duration, factor: f64) -> Duration {
    Duration::try_from_secs_f64(whole.as_secs_f64() * factor).unwrap_or(Duration::MAX)
}

fn random_value() -> Result<String, Box<dyn Error + Send + Sync>> {
    Ok(base64::engine::general_purpose::STANDARD.encode(random::bytes::<16>()?))
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("expiry", &self.expiry).field("tries", &self.tries).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_those_of_redsync_v4() {
        let options = Options::new();
        assert_eq!((options.expiry, options.tries), (Duration::from_secs(8), 32));
        assert_eq!((options.drift(), options.timeout()), (Duration::from_millis(80), Duration::from_millis(400)));
        assert!(!options.is_fail_fast && !options.is_shuffled && !options.creates_on_extend);
        let value = options.generate_value().unwrap();
        assert!(value.len() == 24 && value.ends_with("=="), "{value}");
        assert_ne!(value, options.generate_value().unwrap());
        for retry in 1..500 {
            let delay = options.delay.before(retry);
            assert!((Duration::from_millis(50)..Duration::from_millis(250)).contains(&delay), "{delay:?}");
        }
    }

    #[test]
    fn extreme_option_values_are_clamped() {
        for (factor, drift) in [(f64::NAN, 80), (-1.0, 0), (0.5, 4000), (7.0, 8000), (f64::INFINITY, 8000)] {
            assert_eq!(Options::new().drift_factor(factor).drift(), Duration::from_millis(drift), "{factor}");
        }
        assert_eq!(Options::new().timeout_factor(f64::INFINITY).timeout(), Duration::MAX);
        assert_eq!(Options::new().expiry(Duration::ZERO).expiry, Duration::from_millis(1));
        assert_eq!(Options::new().expiry(Duration::from_micros(1999)).expiry, Duration::from_millis(1));
    }
}
