//! Parses the validity period of a certificate. webpki rejects X.509 version 1, which is common in client certificates.

use tokio_rustls::rustls::pki_types::UnixTime;

use crate::input::der::element;

const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// Returns true if the certificate is valid at `now`, or `None` if it cannot be parsed.
pub(super) fn is_valid_at(certificate: &[u8], now: UnixTime) -> Option<bool> {
    let (_, certificate, _) = element(certificate)?;
    let (_, mut fields, _) = element(certificate)?;
    // Skip the optional version, the serial number, the algorithm and the issuer.
    let before = if *fields.first()? == VERSION { 4 } else { 3 };
    for _ in 0..before {
        (_, _, fields) = element(fields)?;
    }
    let (tag, validity, _) = element(fields)?;
    let (from_tag, from, rest) = element(validity)?;
    let (until_tag, until, _) = element(rest)?;
    let valid = seconds(from_tag, from)?..=seconds(until_tag, until)?;
    (tag == SEQUENCE).then_some(valid.contains(&i64::try_from(now.as_secs()).ok()?))
}

/// Parses `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ` into seconds since the Unix epoch.
fn seconds(tag: u8, text: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(text).ok()?.strip_suffix('Z')?;
    let digits = if tag == UTC_TIME { 2 } else { 4 };
    let (year, rest) = text.split_at_checked(digits)?;
    let year = match (tag, number(year)?) {
        (UTC_TIME, year @ 50..) => 1900 + year,
        (UTC_TIME, year) => 2000 + year,
        (GENERALIZED_TIME, year) => year,
        _ => return None,
    };
    let part = |at: usize| number(rest.get(at..at + 2)?);
    let days = days(year, part(0)?, part(2)?);
    Some(((days * 24 + part(4)?) * 60 + part(6)?) * 60 + part(8)?)
}

fn number(digits: &str) -> Option<i64> {
    let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
    if is_number { digits.parse().ok() } else { None }
}

/// Returns the days since the Unix epoch. Years are shifted to start in March, so that a leap day comes last.
fn days(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    year * 365 + year / 4 - year / 100 + year / 400 + (month * 153 + 2) / 5 + day - 1 - 719_468
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utc_time_and_generalized_time_are_parsed() {
        for (tag, text, expected) in [
            (UTC_TIME, "700101000000Z", Some(0)),
            (UTC_TIME, "240229235959Z", Some(1_709_251_199)),
            (UTC_TIME, "491231235959Z", Some(2_524_607_999)),
            (GENERALIZED_TIME, "20500101000000Z", Some(2_524_608_000)),
            (GENERALIZED_TIME, "99991231235959Z", Some(253_402_300_799)),
            (UTC_TIME, "2402", None),
            (UTC_TIME, "24022923595\u{e9}Z", None),
            (0x04, "240229235959Z", None),
        ] {
            assert_eq!(seconds(tag, text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn malformed_der_has_no_validity_period() {
        for der in [&[][..], &[SEQUENCE], &[SEQUENCE, 0x84, 0xff, 0xff, 0xff, 0xff], &[SEQUENCE, 2, SEQUENCE, 0]] {
            assert_eq!(is_valid_at(der, UnixTime::now()), None);
        }
    }
}
