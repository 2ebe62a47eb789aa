//! A replica's description of itself, and its format on the lock's channel.

use std::fmt::{self, Debug, Display};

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
        })
    }
}

/// Formats one line of tab-separated fields.
impl Display for ReplicaInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { identity, role, priority, zone, version, uptime_ms, not_campaigning } = self;
        let zone = zone.as_deref().unwrap_or_default();
        // Only the reason is free text, because it can contain the path of a socket.
        let reason = not_campaigning.as_deref().unwrap_or_default().replace(['\t', '\n'], " ");
        write!(f, "{identity}\t{role}\t{priority}\t{zone}\t{version}\t{uptime_ms}\t{reason}")
    }
}
