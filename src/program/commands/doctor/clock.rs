//! Estimates the offset, rate and steps of a Redis node's clock from several readings. This module does no IO.

use std::time::Duration;

use crate::backend::redis::node::probe::Reading;
use redleader_core::lower_median;
use redleader_core::moment::{micros, signed};

/// The measurement of one node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Clock {
    /// The node's TIME minus the local boot time, and the error bound, both in microseconds.
    offset: (i64, i64),
    /// The offset minus the lower median of all nodes' offsets, in microseconds. [`compare`] sets it.
    pub(super) offset_from_others: i64,
    /// The drift relative to the local clock, and the error bound, both in parts per million.
    pub(super) rate: Option<(i64, i64)>,
    /// The largest step during the measurement, in microseconds, or 0 if there was none.
    pub(super) stepped: i64,
    /// The shortest round trip, in microseconds.
    pub(super) round_trip: u64,
}

/// The minimum time for measuring the rate. Over a shorter time, latency would hide the drift.
const MIN_RATE_TIME: Duration = Duration::from_millis(200);

impl Clock {
    /// Evaluates chronological `readings`, or returns `None` if there are none. The clock has stepped if the offsets of
    /// two successive readings differ by more than `step` (protocol rule 9).
    pub(super) fn measure(readings: &[Reading], step: Duration) -> Option<Self> {
        let step = i64::try_from(step.as_micros()).unwrap_or(i64::MAX);
        let mut stepped: i64 = 0;
        // Measure the rate only after the last step.
        let mut since = 0;
        for (index, pair) in readings.windows(2).enumerate() {
            let before = interval(&pair[0]);
            let after = interval(&pair[1]);
            let gap = if after.0 > before.1 { after.0 - before.1 } else { (after.1 - before.0).min(0) };
            if gap.abs() > step {
                since = index + 1;
                stepped = if gap.abs() > stepped.abs() { gap } else { stepped };
            }
        }

        let steady = readings.get(since..)?;
        let share = steady.len().div_ceil(5);
        let last = fastest(steady.get(steady.len() - share..)?)?;
        let first = fastest(steady.get(..share)?)?;

        let (low, high) = interval(last);
        let round_trip = readings.iter().map(round_trip).min()?;
        let rate = rate(first, last);
        Some(Self { offset: (middle(low, high), (high - low) / 2), offset_from_others: 0, rate, stepped, round_trip })
    }

    /// Returns the error bound of [`Self::offset_from_others`] that this node's latency causes, in microseconds.
    pub(super) fn offset_error(&self) -> i64 {
        self.offset.1
    }
}

/// Sets [`Clock::offset_from_others`] of each clock.
pub(super) fn compare(mut clocks: Vec<&mut Clock>) {
    let Some(median) = lower_median(clocks.iter().map(|clock| clock.offset.0).collect()) else { return };
    for clock in &mut clocks {
        clock.offset_from_others = clock.offset.0 - median;
    }
}

fn rate(first: &Reading, last: &Reading) -> Option<(i64, i64)> {
    let a = interval(first);
    let b = interval(last);
    let over = last.sent.since(first.sent);
    if over < MIN_RATE_TIME {
        return None;
    }
    let over = signed(micros(over));
    let per_million = |micros: i64| micros.saturating_mul(1_000_000) / over;
    let drift = middle(b.0, b.1) - middle(a.0, a.1);
    Some((per_million(drift), per_million((a.1 - a.0) / 2 + (b.1 - b.0) / 2)))
}

/// Returns the lower and upper bounds of the node's TIME minus the local clock.
fn interval(reading: &Reading) -> (i64, i64) {
    let time = signed(reading.time_us);
    (time - signed(reading.received.as_micros()), time - signed(reading.sent.as_micros()))
}

fn middle(low: i64, high: i64) -> i64 {
    low + (high - low) / 2
}

fn fastest(readings: &[Reading]) -> Option<&Reading> {
    readings.iter().min_by_key(|reading| round_trip(reading))
}

fn round_trip(reading: &Reading) -> u64 {
    reading.received.as_micros().saturating_sub(reading.sent.as_micros())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Moment;

    const STEP: Duration = Duration::from_millis(800);

    /// Returns 31 readings, one per second, of a clock that is `offset` ahead and runs `ppm` fast. Every third reply is
    /// slow.
    fn readings(offset: i64, ppm: i64) -> Vec<Reading> {
        let reading = |at: i64| {
            let sent = 5_000_000 + at * 1_000_000;
            let (to, back) = if at % 3 == 1 { (40_000, 90_000) } else { (200, 300) };
            let time = 1_700_000_000_000_000 + sent + to + offset + at * ppm;
            let moment = |micros: i64| Moment::from_micros(micros.unsigned_abs());
            Reading { sent: moment(sent), received: moment(sent + to + back), time_us: time.unsigned_abs() }
        };
        (0..31).map(reading).collect()
    }

    #[test]
    fn slow_answers_do_not_count_for_offset_and_rate() {
        let mut clocks: Vec<Clock> = [(0, 0), (700_000, 0), (-5, 20_000)]
            .map(|(offset, ppm)| Clock::measure(&readings(offset, ppm), STEP).unwrap())
            .to_vec();
        compare(clocks.iter_mut().collect());
        // Readings 1 and 25 are the fastest of the first and last fifth. They are 24 s apart, with an error of 250 us
        // each.
        assert_eq!(clocks[0].rate, Some((0, 20)));
        assert_eq!(clocks[2].rate, Some((20_000, 20)));
        assert_eq!((clocks[0].stepped, clocks[0].round_trip, clocks[0].offset_error()), (0, 500, 250));
        // By then the fast clock has gained 480 ms, which makes it the median.
        assert_eq!([0, 1, 2].map(|index| clocks[index].offset_from_others), [-479_995, 220_005, 0]);
    }

    #[test]
    fn a_clock_step_is_measured_and_excluded_from_the_rate() {
        let mut all = readings(0, 0);
        for reading in all.iter_mut().skip(10) {
            reading.time_us -= 3_000_000;
        }
        let clock = Clock::measure(&all, STEP).unwrap();
        assert!((-3_000_000..-2_800_000).contains(&clock.stepped), "{}", clock.stepped);
        assert_eq!(clock.rate, Some((0, 33)));
        assert_eq!(Clock::measure(&readings(0, 20_000), STEP).unwrap().stepped, 0, "drift is not reported as a step");
        assert_eq!(Clock::measure(&[], STEP), None);
        assert_eq!(Clock::measure(&readings(0, 0)[..1], STEP).unwrap().rate, None);
    }
}
