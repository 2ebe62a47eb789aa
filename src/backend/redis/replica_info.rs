//! A replica's description of itself, and its format on the lock's channel.

use std::fmt::{self, Debug, Display};

use crate::app_fault::{AppFault, as_field};

/// The state of one replica, as `redleader replicas` lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "program", derive(serde::Serialize), serde(rename_all = "camelCase"))]
pub struct ReplicaInfo {
    /// The replica's identity.
    pub identity: String,
    /// `leader`, `stepping-down` or `standby`.
    pub role: String,
    /// `high`, `medium`, `low`, `low-1` and so on.
    pub priority: String,
    /// The replica's zone, if it is known.
    pub zone: Option<String>,
    /// The version of redleader.
    pub version: String,
    /// The time since the replica joined the election.
    pub uptime_ms: u64,
    /// The reason why the replica does not campaign, if any.
    pub not_campaigning: Option<String>,
    /// The reason why the replica's app does not serve, if one is known.
    #[cfg_attr(feature = "program", serde(serialize_with = "as_text"))]
    pub app_fault: Option<AppFault>,
}

#[cfg(feature = "program")]
fn as_text<S: serde::Serializer>(fault: &Option<AppFault>, serializer: S) -> Result<S::Ok, S::Error> {
    serde::Serialize::serialize(&fault.as_ref().map(AppFault::to_string), serializer)
}

/// A replica in this process.
pub trait Describe: Debug + Send + Sync {
    /// Returns the replica's current state.
    fn describe(&self) -> ReplicaInfo;
}

impl ReplicaInfo {
    /// Parses one line. Fields that a later version appends are ignored.
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split('\t');
        let optional = |field: &str| (!field.is_empty()).then(|| field.to_owned());
        Some(Self {
            identity: optional(fields.next()?)?,
            role: fields.next()?.to_owned(),
            priority: fields.next()?.to_owned(),
            zone: optional(fields.next()?),
            version: fields.next()?.to_owned(),
            uptime_ms: fields.next()?.parse().ok()?,
            not_campaigning: optional(fields.next()?),
            // Releases before 0.5.0 do not send this field.
            app_fault: fields
                .next()
                .filter(|text| !text.is_empty())
                .map(|text| AppFault::from_fields(fields).unwrap_or_else(|| AppFault::from_released_text(text))),
        })
    }
}

/// Formats one line of tab-separated fields.
impl Display for ReplicaInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { identity, role, priority, zone, version, uptime_ms, not_campaigning, app_fault } = self;
        let zone = zone.as_deref().unwrap_or_default();
        let reason = as_field(not_campaigning.as_deref().unwrap_or_default());
        write!(f, "{identity}\t{role}\t{priority}\t{zone}\t{version}\t{uptime_ms}\t{reason}")?;
        let Some(fault) = app_fault else { return Ok(()) };
        // An empty text means that there is no fault.
        let text = Some(fault.to_string()).filter(|text| !text.is_empty()).unwrap_or_else(|| "-".to_owned());
        write!(f, "\t{}\t{}", as_field(&text), fault.to_fields())
    }
}
