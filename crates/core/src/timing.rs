//! The numbers of an election, which cannot exist in a relation that is unsafe (protocol rule 21, docs/tuning.md).

use std::fmt;
use std::time::Duration;

/// The durations of an election as a user sets them; `None` where the default follows from the ttl.
///
/// They are a part of the lock: every replica must have the same. Begin with [`TimingConfig::with_ttl`] and change the
/// fields that matter.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimingConfig {
    /// `--ttl`: the key's expiry on the nodes, in whole milliseconds.
    pub ttl: Duration,
    /// `--clock-margin`: covers differences of clock rates, in thousandths.
    pub margin_permille: u32,
    /// `--renew-every`: how often each node's lease is extended; default ttl/4.
    pub extend_every: Option<Duration>,
    /// `--node-timeout`: how long one node may take to answer; default ttl/20.
    pub node_timeout: Option<Duration>,
    /// `--grace`: between "stop working" and the deadline; default ttl/8.
    pub grace: Option<Duration>,
    /// `--quarantine`: how long a node that may have forgotten has no vote; default ttl x (1 + margin).
    pub quarantine: Option<Duration>,
    /// `--connect-timeout`: name, TCP, TLS and AUTH together; default 1 s or ttl/4, whichever is longer.
    pub connect_timeout: Option<Duration>,
    /// `--stop-timeout`: how long the guarded work may take to stop in a voluntary step-down.
    pub stop_timeout: Duration,
    /// `--handover-delay`: between telling and releasing on resign; may be zero.
    pub handover_delay: Duration,
    /// `--max-failed-extends`: failed rounds after which to step down even if time is left; 0 is never.
    pub max_failed_extends: u32,
}

impl TimingConfig {
    /// All defaults for a ttl: a margin of 10 %, 10 s to stop, no hand-over delay.
    #[must_use]
    pub const fn with_ttl(ttl: Duration) -> Self {
        Self {
            ttl,
            margin_permille: 100,
            extend_every: None,
            node_timeout: None,
            grace: None,
            quarantine: None,
            connect_timeout: None,
            stop_timeout: Duration::from_secs(10),
            handover_delay: Duration::ZERO,
            max_failed_extends: 0,
        }
    }
}

/// The numbers of an election, checked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Timing {
    ttl: Duration,
    margin_permille: u32,
    extend_every: Duration,
    node_timeout: Duration,
    grace: Duration,
    quarantine: Duration,
    connect_timeout: Duration,
    stop_timeout: Duration,
    handover_delay: Duration,
    max_failed_extends: u32,
}

/// Why a [`TimingConfig`] is refused. Each names the flags and the numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimingError {
    /// Below what can work at all.
    TooShort {
        /// The flag.
        flag: &'static str,
        /// What was given.
        given: Duration,
        /// The least that is allowed.
        least: Duration,
    },
    /// Above what anybody can mean.
    TooLong {
        /// The flag.
        flag: &'static str,
        /// What was given.
        given: Duration,
        /// The most that is allowed.
        most: Duration,
    },
    /// Redis counts expiries in milliseconds.
    Fraction {
        /// The flag.
        flag: &'static str,
        /// What was given.
        given: Duration,
    },
    /// No margin would trust all clocks to run alike; more than half leaves too little to lead in.
    Margin {
        /// What was given, in thousandths.
        permille: u32,
    },
    /// One renewal and one repetition of it must fit in before the work has to stop (protocol rule 21).
    RenewTooLate {
        /// `--renew-every`.
        renew: Duration,
        /// `--node-timeout`.
        node_timeout: Duration,
        /// `--ttl`.
        ttl: Duration,
        /// `--clock-margin`, in thousandths.
        margin_permille: u32,
        /// `--grace`.
        grace: Duration,
        /// What the sum must stay below.
        limit: Duration,
    },
    /// The work would have to stop before it began.
    GraceTooLong {
        /// `--grace`.
        grace: Duration,
        /// `--ttl`.
        ttl: Duration,
        /// `--clock-margin`, in thousandths.
        margin_permille: u32,
        /// How long a lease is valid.
        validity: Duration,
    },
    /// At most one round is in flight on a connection (protocol rule 16).
    RenewTooOften {
        /// `--renew-every`.
        renew: Duration,
        /// `--node-timeout`.
        node_timeout: Duration,
    },
    /// A node could vote again while a grant that it has forgotten is still in use (protocol rule 21).
    QuarantineTooShort {
        /// `--quarantine`.
        quarantine: Duration,
        /// `--ttl`.
        ttl: Duration,
        /// `--clock-margin`, in thousandths.
        margin_permille: u32,
        /// The least that is safe.
        least: Duration,
    },
}

impl TimingError {
    /// The same text with the flags of `redleader run` in place of the names of the fields.
    #[must_use]
    pub fn with_flags(&self) -> String {
        self.text(|flag| flag)
    }

    /// `name`: what a number is called, by its flag.
    fn text(&self, name: fn(&'static str) -> &'static str) -> String {
        let margin = name("--clock-margin");
        let (ttl_name, renew_name, node_timeout_name) = (name("--ttl"), name("--renew-every"), name("--node-timeout"));
        let (grace_name, quarantine_name) = (name("--grace"), name("--quarantine"));
        match *self {
            Self::TooShort { flag, given, least } => {
                format!("{} {} must be at least {}", name(flag), Short(given), Short(least))
            }
            Self::TooLong { flag, given, most } => {
                format!("{} {} must be at most {}", name(flag), Short(given), Short(most))
            }
            Self::Fraction { flag, given } => format!("{} {} must be in whole milliseconds", name(flag), Short(given)),
            Self::Margin { permille } => {
                format!("{margin} {} must be more than 0% and at most 50%", Percent(permille))
            }
            Self::RenewTooLate { renew, node_timeout, ttl, margin_permille, grace, limit } => format!(
                "{renew_name} {} + 2 x {node_timeout_name} {} must be less than {ttl_name} {} x (1 - {}) - {grace_name} {} \
                 = {}",
                Short(renew),
                Short(node_timeout),
                Short(ttl),
                Percent(margin_permille),
                Short(grace),
                Short(limit)
            ),
            Self::GraceTooLong { grace, ttl, margin_permille, validity } => format!(
                "{grace_name} {} must be less than {ttl_name} {} x (1 - {}) = {}",
                Short(grace),
                Short(ttl),
                Percent(margin_permille),
                Short(validity)
            ),
            Self::RenewTooOften { renew, node_timeout } => format!(
                "{renew_name} {} must be at least {node_timeout_name} {}: a node answers one round before the next",
                Short(renew),
                Short(node_timeout)
            ),
            Self::QuarantineTooShort { quarantine, ttl, margin_permille, least } => format!(
                "{quarantine_name} {} must be at least {ttl_name} {} x (1 + {}) = {}",
                Short(quarantine),
                Short(ttl),
                Percent(margin_permille),
                Short(least)
            ),
        }
    }
}

impl fmt::Display for TimingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(field))
    }
}

impl std::error::Error for TimingError {}

/// The field of [`TimingConfig`] that a flag sets.
fn field(flag: &'static str) -> &'static str {
    match flag {
        "--ttl" => "ttl",
        "--clock-margin" => "clock margin",
        "--renew-every" => "extend_every",
        "--node-timeout" => "node_timeout",
        "--grace" => "grace",
        "--quarantine" => "quarantine",
        "--connect-timeout" => "connect_timeout",
        "--stop-timeout" => "stop_timeout",
        "--handover-delay" => "handover_delay",
        other => other,
    }
}

/// The least ttl (protocol rule 21): below it round trips and timers are no longer small beside it.
const MIN_TTL: Duration = Duration::from_millis(100);
/// A crashed leader blocks everyone for one ttl: a day of that is a slip of the unit, and sums cannot overflow.
pub const MAX_TTL: Duration = DAY;
const DAY: Duration = Duration::from_hours(24);
/// The ttl of a predecessor may have been raised far above ours; a week covers every ttl with every margin.
const WEEK: Duration = Duration::from_hours(24 * 7);
/// Below it a timeout or period is a slip of the unit: no node on a network answers in time.
const MIN_DURATION: Duration = Duration::from_millis(1);
/// The least default of the connect timeout: TLS and DNS take their time however short the ttl is.
const MIN_CONNECT_DEFAULT: Duration = Duration::from_secs(1);
const MAX_MARGIN_PERMILLE: u32 = 500;

impl Timing {
    /// Fills in the defaults and checks every number and every relation.
    ///
    /// # Errors
    /// Every fault at once. Relations are checked once the numbers in them are sane by themselves.
    pub fn new(config: &TimingConfig) -> Result<Self, Vec<TimingError>> {
        let mut faults = Vec::new();
        check_range("--ttl", config.ttl, MIN_TTL, MAX_TTL, &mut faults);
        check_whole_millis("--ttl", config.ttl, &mut faults);
        if config.margin_permille == 0 || config.margin_permille > MAX_MARGIN_PERMILLE {
            faults.push(TimingError::Margin { permille: config.margin_permille });
        }
        for (flag, given, most) in [
            ("--renew-every", config.extend_every, DAY),
            ("--node-timeout", config.node_timeout, DAY),
            ("--grace", config.grace, DAY),
            ("--quarantine", config.quarantine, WEEK),
            ("--connect-timeout", config.connect_timeout, DAY),
            ("--stop-timeout", Some(config.stop_timeout), DAY),
        ] {
            if let Some(given) = given {
                check_range(flag, given, MIN_DURATION, most, &mut faults);
            }
        }
        check_range("--handover-delay", config.handover_delay, Duration::ZERO, DAY, &mut faults);
        if let Some(quarantine) = config.quarantine {
            check_whole_millis("--quarantine", quarantine, &mut faults);
        }
        if !faults.is_empty() {
            return Err(faults);
        }
        let timing = Self::filled_in(config);
        timing.check_relations(&mut faults);
        if faults.is_empty() { Ok(timing) } else { Err(faults) }
    }

    fn filled_in(config: &TimingConfig) -> Self {
        let ttl = config.ttl;
        Self {
            ttl,
            margin_permille: config.margin_permille,
            extend_every: config.extend_every.unwrap_or(ttl / 4),
            node_timeout: config.node_timeout.unwrap_or(ttl / 20),
            grace: config.grace.unwrap_or(ttl / 8),
            quarantine: config.quarantine.unwrap_or_else(|| least_quarantine(ttl, config.margin_permille)),
            connect_timeout: config.connect_timeout.unwrap_or_else(|| MIN_CONNECT_DEFAULT.max(ttl / 4)),
            stop_timeout: config.stop_timeout,
            handover_delay: config.handover_delay,
            max_failed_extends: config.max_failed_extends,
        }
    }

    fn check_relations(&self, faults: &mut Vec<TimingError>) {
        let Self { ttl, margin_permille, extend_every: renew, node_timeout, grace, quarantine, .. } = *self;
        let validity = self.validity();
        match validity.checked_sub(grace).filter(|limit| !limit.is_zero()) {
            None => faults.push(TimingError::GraceTooLong { grace, ttl, margin_permille, validity }),
            Some(limit) if renew + 2 * node_timeout >= limit => {
                faults.push(TimingError::RenewTooLate { renew, node_timeout, ttl, margin_permille, grace, limit });
            }
            Some(_) => {}
        }
        if renew < node_timeout {
            faults.push(TimingError::RenewTooOften { renew, node_timeout });
        }
        let least = least_quarantine(ttl, margin_permille);
        if quarantine < least {
            faults.push(TimingError::QuarantineTooShort { quarantine, ttl, margin_permille, least });
        }
    }

    /// The key's expiry on the nodes, in whole milliseconds.
    #[must_use]
    pub const fn ttl(&self) -> Duration {
        self.ttl
    }

    /// How much clock rates may differ, in thousandths.
    #[must_use]
    pub const fn margin_permille(&self) -> u32 {
        self.margin_permille
    }

    /// What 0.2.0 called [`Timing::extend_every`].
    #[deprecated(since = "0.3.0", note = "use `extend_every`")]
    #[must_use]
    pub const fn renew(&self) -> Duration {
        self.extend_every
    }

    /// How often each node's lease is extended.
    #[must_use]
    pub const fn extend_every(&self) -> Duration {
        self.extend_every
    }

    /// How long one node may take to answer.
    #[must_use]
    pub const fn node_timeout(&self) -> Duration {
        self.node_timeout
    }

    /// How long before the deadline the work has to stop.
    #[must_use]
    pub const fn grace(&self) -> Duration {
        self.grace
    }

    /// How long a node that may have forgotten a grant has no vote, in whole milliseconds.
    #[must_use]
    pub const fn quarantine(&self) -> Duration {
        self.quarantine
    }

    /// How long a node has no vote that may have forgotten a grant with this ttl, in whole milliseconds.
    #[must_use]
    pub fn quarantine_after(&self, ttl: Duration) -> Duration {
        self.quarantine.max(least_quarantine(ttl, self.margin_permille))
    }

    /// How long name, TCP, TLS and AUTH may take together.
    #[must_use]
    pub const fn connect_timeout(&self) -> Duration {
        self.connect_timeout
    }

    /// How long the guarded work may take to stop in a voluntary step-down.
    #[must_use]
    pub const fn stop_timeout(&self) -> Duration {
        self.stop_timeout
    }

    /// How long extends go on between telling and releasing on resign; zero is not at all.
    #[must_use]
    pub const fn handover_delay(&self) -> Duration {
        self.handover_delay
    }

    /// Failed rounds after which to step down even if time is left; 0 is never.
    #[must_use]
    pub const fn max_failed_extends(&self) -> u32 {
        self.max_failed_extends
    }

    /// How long a node's grant blocks everyone else on our clock, from before it was asked: ttl x (1 - margin).
    #[must_use]
    pub fn validity(&self) -> Duration {
        self.ttl * (1000 - self.margin_permille) / 1000
    }
}

/// ttl x (1 + margin), rounded up to what Redis counts in.
fn least_quarantine(ttl: Duration, margin_permille: u32) -> Duration {
    let millis = ttl.as_millis() * u128::from(1000 + margin_permille);
    Duration::from_millis(u64::try_from(millis.div_ceil(1000)).unwrap_or(u64::MAX))
}

fn check_range(flag: &'static str, given: Duration, least: Duration, most: Duration, faults: &mut Vec<TimingError>) {
    if given < least {
        faults.push(TimingError::TooShort { flag, given, least });
    } else if given > most {
        faults.push(TimingError::TooLong { flag, given, most });
    }
}

fn check_whole_millis(flag: &'static str, given: Duration, faults: &mut Vec<TimingError>) {
    if !given.subsec_nanos().is_multiple_of(1_000_000) {
        faults.push(TimingError::Fraction { flag, given });
    }
}

/// A duration as a person writes it in a flag: `6.2s`, `400ms`, `24h`.
pub struct Short(pub Duration);

impl fmt::Display for Short {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = self.0;
        let (whole, unit, in_unit) = match duration.as_nanos() {
            0 => return f.write_str("0s"),
            1..1_000 => (duration.as_nanos(), "ns", 1),
            1_000..1_000_000 => (duration.as_nanos(), "us", 1_000),
            1_000_000..1_000_000_000 => (duration.as_nanos(), "ms", 1_000_000),
            nanos if nanos >= 7_200_000_000_000 && nanos.is_multiple_of(3_600_000_000_000) => {
                (nanos, "h", 3_600_000_000_000)
            }
            nanos => (nanos, "s", 1_000_000_000),
        };
        let fraction = format!("{:09}", (whole % in_unit) * (1_000_000_000 / in_unit.min(1_000_000_000)));
        match fraction.trim_end_matches('0') {
            "" => write!(f, "{}{unit}", whole / in_unit),
            digits => write!(f, "{}.{digits}{unit}", whole / in_unit),
        }
    }
}

/// Thousandths as a person writes them in `--clock-margin`: `10%`, `12.5%`.
pub struct Percent(pub u32);

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0 / 10, self.0 % 10) {
            (whole, 0) => write!(f, "{whole}%"),
            (whole, tenth) => write!(f, "{whole}.{tenth}%"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn faults(config: &TimingConfig) -> Vec<String> {
        Timing::new(config).err().unwrap_or_default().iter().map(TimingError::with_flags).collect()
    }

    #[test]
    fn defaults_follow_from_the_ttl() {
        let timing = Timing::new(&TimingConfig::with_ttl(ms(8000))).unwrap();
        assert_eq!(timing.extend_every(), ms(2000));
        assert_eq!(timing.node_timeout(), ms(400));
        assert_eq!(timing.grace(), ms(1000));
        assert_eq!(timing.quarantine(), ms(8800));
        assert_eq!(timing.connect_timeout(), ms(2000));
        assert_eq!(timing.validity(), ms(7200));
        let timing = Timing::new(&TimingConfig::with_ttl(ms(101))).unwrap();
        assert_eq!(timing.quarantine(), ms(112), "rounded up to what Redis counts in");
        assert_eq!(timing.connect_timeout(), ms(1000));
        assert_eq!(timing.validity(), Duration::from_micros(90_900));
    }

    #[test]
    fn every_ttl_in_range_is_safe_with_its_defaults() {
        for ttl in [ms(100), ms(101), ms(333), ms(8000), DAY] {
            for margin_permille in [1, 100, 125, 500] {
                assert_eq!(
                    faults(&TimingConfig { margin_permille, ..TimingConfig::with_ttl(ttl) }),
                    [""; 0],
                    "{ttl:?}"
                );
            }
        }
    }

    #[test]
    fn an_unsafe_wish_is_refused_with_the_flags_and_the_numbers() {
        let config = || TimingConfig::with_ttl(ms(8000));
        for (config, expected) in [
            (TimingConfig::with_ttl(ms(99)), "--ttl 99ms must be at least 100ms"),
            (TimingConfig::with_ttl(Duration::ZERO), "--ttl 0s must be at least 100ms"),
            (TimingConfig::with_ttl(ms(86_400_001)), "--ttl 86400.001s must be at most 24h"),
            (TimingConfig::with_ttl(Duration::from_secs(u64::MAX)), "--ttl 18446744073709551615s must be at most 24h"),
            (TimingConfig::with_ttl(Duration::from_micros(100_500)), "--ttl 100.5ms must be in whole milliseconds"),
            (TimingConfig { margin_permille: 0, ..config() }, "--clock-margin 0% must be more than 0% and at most 50%"),
            (
                TimingConfig { margin_permille: 501, ..config() },
                "--clock-margin 50.1% must be more than 0% and at most 50%",
            ),
            (TimingConfig { extend_every: Some(Duration::ZERO), ..config() }, "--renew-every 0s must be at least 1ms"),
            (TimingConfig { node_timeout: Some(Duration::ZERO), ..config() }, "--node-timeout 0s must be at least 1ms"),
            (TimingConfig { grace: Some(Duration::ZERO), ..config() }, "--grace 0s must be at least 1ms"),
            (
                TimingConfig { connect_timeout: Some(Duration::ZERO), ..config() },
                "--connect-timeout 0s must be at least 1ms",
            ),
            (TimingConfig { stop_timeout: Duration::ZERO, ..config() }, "--stop-timeout 0s must be at least 1ms"),
            (TimingConfig { handover_delay: ms(90_000_000), ..config() }, "--handover-delay 25h must be at most 24h"),
            (
                TimingConfig { quarantine: Some(ms(604_800_001)), ..config() },
                "--quarantine 604800.001s must be at most 168h",
            ),
            (
                TimingConfig { extend_every: Some(ms(6000)), ..config() },
                "--renew-every 6s + 2 x --node-timeout 400ms must be less than \
                 --ttl 8s x (1 - 10%) - --grace 1s = 6.2s",
            ),
            (
                TimingConfig { extend_every: Some(ms(5400)), ..config() },
                "--renew-every 5.4s + 2 x --node-timeout 400ms must be less than \
                 --ttl 8s x (1 - 10%) - --grace 1s = 6.2s",
            ),
            (
                TimingConfig { node_timeout: Some(ms(2001)), ..config() },
                "--renew-every 2s must be at least --node-timeout 2.001s: a node answers one round before the next",
            ),
            (
                TimingConfig { grace: Some(ms(7200)), ..config() },
                "--grace 7.2s must be less than --ttl 8s x (1 - 10%) = 7.2s",
            ),
            (
                TimingConfig { quarantine: Some(ms(8799)), ..config() },
                "--quarantine 8.799s must be at least --ttl 8s x (1 + 10%) = 8.8s",
            ),
        ] {
            assert_eq!(faults(&config), [expected]);
        }
    }

    #[test]
    fn a_program_reads_of_fields_and_not_of_flags() {
        let error =
            Timing::new(&TimingConfig { grace: Some(ms(7200)), ..TimingConfig::with_ttl(ms(8000)) }).unwrap_err();
        assert_eq!(error[0].to_string(), "grace 7.2s must be less than ttl 8s x (1 - 10%) = 7.2s");
    }

    #[test]
    fn all_faults_are_told_at_once() {
        let config = TimingConfig {
            margin_permille: 900,
            extend_every: Some(Duration::ZERO),
            quarantine: Some(Duration::from_nanos(1)),
            ..TimingConfig::with_ttl(ms(1))
        };
        assert_eq!(faults(&config).len(), 5);
        let config =
            TimingConfig { grace: Some(ms(8000)), quarantine: Some(ms(1)), ..TimingConfig::with_ttl(ms(8000)) };
        assert_eq!(faults(&config).len(), 2);
    }
}
