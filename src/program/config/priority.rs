//! Computes the replica's rank from `--priority` or `--prefer-zone`.

use crate::election::Priority;
use crate::input::user_text;
use crate::program::cli::PriorityArgs;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::value;

/// The maximum number of preferred zones, which is more than any region has.
const MAX_ZONES: usize = 16;

const PRIORITIES: [(&str, Priority); 3] =
    [("high", Priority::High), ("medium", Priority::Medium), ("low", Priority::Low)];

/// Returns the number of priority levels above this replica's.
pub(super) fn rank(args: &PriorityArgs, errors: &mut ConfigErrors) -> Option<u8> {
    let priority = match args.priority.as_deref() {
        Some(text) => errors.check("--priority", value::choice(text, &PRIORITIES)),
        None => Some(Priority::default()),
    };
    let Some(preferred) = args.prefer_zone.as_deref() else {
        return priority.map(Priority::rank);
    };

    if args.priority.is_some() {
        errors.add("--priority", ValueError::Conflicts("--prefer-zone"));
    }
    let preferred = errors.check("--prefer-zone", zones(preferred))?;
    let last_rank = preferred.len();

    // Manifests take the zone from a label, so the value is empty if the label is missing.
    let Some(own) = args.zone.as_deref().filter(|zone| !zone.trim().is_empty()) else {
        errors.warn("--prefer-zone: the zone of this replica is not known (--zone), so it leads last".to_owned());
        return u8::try_from(last_rank).ok();
    };
    let own = errors.check("--zone", zone(own))?;

    let rank = preferred.iter().position(|zone| own.eq_ignore_ascii_case(zone)).unwrap_or(last_rank);
    u8::try_from(rank).ok()
}

/// Parses the list of `--prefer-zone`.
fn zones(text: &str) -> Result<Vec<&str>, ValueError> {
    let list = value::plain(text)?;
    let zones = user_text::items(list).map(zone).collect::<Result<Vec<_>, _>>()?;
    if zones.len() > MAX_ZONES {
        return Err(ValueError::TooManyZones(MAX_ZONES));
    }
    Ok(zones)
}

pub(super) fn zone(text: &str) -> Result<&str, ValueError> {
    let zone = value::plain(text)?;
    if value::fits_label(zone) {
        Ok(zone)
    } else {
        Err(ValueError::Invalid("must be the name of a zone: at most 63 letters, digits, `.`, `_` and `-`"))
    }
}
