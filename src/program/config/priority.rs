//! Computes the replica's rank from `--priority` or `--prefer-zone`.

use crate::election::Priority;
use crate::input::user_text;
use crate::program::cli::PriorityArgs;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::value;

/// The maximum number of preferred zones, which is more than any region has.
const MAX_ZONES: usize = 16;

/// Returns the number of priority levels above this replica's.
pub(super) fn rank(args: &PriorityArgs, errors: &mut ConfigErrors) -> Option<u8> {
    let priority = args.priority.as_deref().map(|priority| {
        let priority =
            value::choice(priority, &[("high", Priority::High), ("medium", Priority::Medium), ("low", Priority::Low)]);
        errors.check("--priority", priority)
    });
    let Some(preferred) = args.prefer_zone.as_deref() else {
        return priority.unwrap_or(Some(Priority::default())).map(Priority::rank);
    };
    if priority.is_some() {
        errors.add("--priority", ValueError::Conflicts("--prefer-zone"));
    }
    let preferred =
        value::plain(preferred).and_then(|zones| user_text::items(zones).map(zone).collect::<Result<Vec<_>, _>>());
    let preferred = preferred
        .and_then(|zones| if zones.len() > MAX_ZONES { Err(ValueError::TooManyZones(MAX_ZONES)) } else { Ok(zones) });
    let preferred = errors.check("--prefer-zone", preferred)?;
    // Manifests take the zone from a label, so the value is empty if the label is missing.
    let own = args.zone.as_deref().filter(|zone| !zone.trim().is_empty());
    let own = match own {
        Some(own) => Some(errors.check("--zone", zone(own))?),
        None => {
            errors.warn("--prefer-zone: the zone of this replica is not known (--zone), so it leads last".to_owned());
            None
        }
    };
    let rank = preferred
        .iter()
        .position(|zone| own.is_some_and(|own| own.eq_ignore_ascii_case(zone)))
        .unwrap_or(preferred.len());
    u8::try_from(rank).ok()
}

pub(super) fn zone(text: &str) -> Result<&str, ValueError> {
    let zone = value::plain(text)?;
    if value::fits_label(zone) {
        Ok(zone)
    } else {
        Err(ValueError::Invalid("must be the name of a zone: at most 63 letters, digits, `.`, `_` and `-`"))
    }
}
