//! The formats of names, reasons and times in the Kubernetes API.

use std::time::SystemTime;

use k8s_openapi::jiff::Timestamp;

/// The annotation with a fencing token, on a Lease and on a leader's pod.
pub(crate) const TOKEN: &str = "redleader.dev/token";
/// The annotation of a Lease that only mirrors a lock, with the name of that lock.
pub(crate) const LOCK: &str = "redleader.dev/lock";

/// Converts a reason such as `renew-timeout` to `RenewTimeout`.
pub(crate) fn camel_case(word: &str) -> String {
    let part = |part: &str| part.chars().take(1).map(|c| c.to_ascii_uppercase()).chain(part.chars().skip(1)).collect();
    word.split('-').map(part).collect::<Vec<String>>().concat()
}

/// Converts a wall-clock time, falling back to the Unix epoch if it is out of range.
pub(crate) fn timestamp(time: SystemTime) -> Timestamp {
    Timestamp::try_from(time).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// Returns true if `name` is a valid pod or Lease name: a DNS subdomain, which is also safe in a URL path.
pub(crate) fn is_object_name(name: &str) -> bool {
    let is_end = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_part = |part: &str| {
        let bytes = part.as_bytes();
        bytes.first().is_some_and(is_end)
            && bytes.last().is_some_and(is_end)
            && bytes.iter().all(|byte| is_end(byte) || *byte == b'-')
    };
    name.len() <= 253 && name.split('.').all(is_part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_in_camel_case() {
        assert_eq!(camel_case("max-failed-extends"), "MaxFailedExtends");
        assert_eq!(camel_case("lost"), "Lost");
    }

    #[test]
    fn an_object_name_is_a_dns_subdomain() {
        for (name, expected) in [
            ("web-0", true),
            ("web-5d9c7b4b6-x2x7k", true),
            ("a.b", true),
            ("..", false),
            (".", false),
            ("a..b", false),
            ("-a", false),
            ("a-", false),
            ("Web", false),
            ("a_b", false),
            ("", false),
            (&"a".repeat(253), true),
            (&"a".repeat(254), false),
        ] {
            assert_eq!(is_object_name(name), expected, "{name}");
        }
    }
}
