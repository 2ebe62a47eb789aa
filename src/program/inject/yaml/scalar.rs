//! The values of YAML scalars, by the rules of go-yaml v2.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

/// Whole numbers below this size are exact as a float.
const MAX_EXACT: f64 = 9e15;

/// Returns the value of a scalar without quotes or a tag, or `None` for infinity and NaN, which JSON cannot express.
/// A date stays text.
pub(super) fn plain(text: &str) -> Option<Value> {
    Some(match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => true.into(),
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => false.into(),
        ".nan" | ".NaN" | ".NAN" => return None,
        _ if matches!(unsigned(text), ".inf" | ".Inf" | ".INF") => return None,
        _ => number(text).unwrap_or_else(|| text.into()),
    })
}

/// Returns the value of a scalar with the tag `!!NAME`, or `None` if the text does not fit the tag.
pub(super) fn tagged(name: &str, text: &str) -> Option<Value> {
    match name {
        "null" => plain(text).filter(Value::is_null),
        "bool" => plain(text).filter(Value::is_boolean),
        "int" | "float" => plain(text).filter(Value::is_number),
        "binary" => {
            let bytes = STANDARD.decode(text.replace(['\r', '\n'], "")).ok()?;
            Some(String::from_utf8_lossy(&bytes).into())
        }
        _ => Some(text.into()),
    }
}

/// Returns the text that a value has as a key in JSON, or `None` if it cannot be one.
pub(super) fn key(value: Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

fn unsigned(text: &str) -> &str {
    text.trim_prefix(['+', '-'])
}

fn number(text: &str) -> Option<Value> {
    if text.starts_with('.') {
        // Here, Go allows an underscore only between two digits.
        let has_digits_around =
            |(at, _)| text[..at].ends_with(|ch: char| ch.is_ascii_digit()) && starts_with_digit(&text[at + 1..]);
        return text.match_indices('_').all(has_digits_around).then(|| float(&text.replace('_', ""))).flatten();
    }
    if !starts_with_digit(text) && !text.starts_with(['+', '-']) {
        return None;
    }
    let text = text.replace('_', "");
    integer(&text).or_else(|| float(&text))
}

fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|ch: char| ch.is_ascii_digit())
}

fn integer(text: &str) -> Option<Value> {
    let (radix, digits) = match unsigned(text).as_bytes() {
        [b'0', b'x' | b'X', digits @ ..] => (16, digits),
        [b'0', b'o' | b'O', digits @ ..] => (8, digits),
        [b'0', b'b' | b'B', digits @ ..] => (2, digits),
        digits @ [b'0', ..] => (8, digits),
        digits => (10, digits),
    };
    let digits = std::str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
    let size = u64::from_str_radix(digits, radix).ok()?;
    if text.starts_with('-') { 0_i64.checked_sub_unsigned(size).map(Value::from) } else { Some(size.into()) }
}

fn float(text: &str) -> Option<Value> {
    text.parse::<f64>().ok().filter(|number| number.is_finite()).map(from_float)
}

/// Converts a float. kubectl sends 1.0 as 1, so the API server accepts it as an integer.
pub(crate) fn from_float(number: f64) -> Value {
    let is_whole = number.fract() == 0.0 && number.abs() < MAX_EXACT;
    if is_whole { (number as i64).into() } else { number.into() }
}
