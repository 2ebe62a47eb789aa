//! Formats measurements with their units.

/// Formats a clock rate: `+2.00 %`.
pub(super) fn signed_percent(millionths: i64) -> String {
    let hundredths = (millionths.unsigned_abs() + 50) / 100;
    let sign = if millionths < 0 && hundredths > 0 { '-' } else { '+' };
    format!("{sign}{}.{:02} %", hundredths / 100, hundredths % 100)
}

/// Formats a clock offset: `+0.4 ms`, `-10.000 s`.
pub(super) fn signed_seconds(micros: i64) -> String {
    let sign = if micros <= -100 { '-' } else { '+' };
    let micros = micros.unsigned_abs();
    if micros < 1_000_000 {
        return format!("{sign}{}.{} ms", micros / 1000, micros % 1000 / 100);
    }
    let millis = micros / 1000;
    format!("{sign}{}.{:03} s", millis / 1000, millis % 1000)
}

/// Formats a latency: `0.4 ms`.
pub(super) fn millis(micros: u64) -> String {
    format!("{}.{} ms", micros / 1000, micros % 1000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_in_milliseconds_or_seconds() {
        for (micros, expected) in [
            (0, "+0.0 ms"),
            (-450, "-0.4 ms"),
            (700_123, "+700.1 ms"),
            (10_000_400, "+10.000 s"),
            (-1_500_000, "-1.500 s"),
        ] {
            assert_eq!(signed_seconds(micros), expected);
        }
    }

    #[test]
    fn a_rate_is_in_hundredths_of_a_percent() {
        for (millionths, expected) in
            [(0, "+0.00 %"), (20_000, "+2.00 %"), (-12_345, "-1.23 %"), (49, "+0.00 %"), (-49, "+0.00 %")]
        {
            assert_eq!(signed_percent(millionths), expected);
        }
    }
}
