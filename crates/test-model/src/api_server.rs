//! A model of how the API server stores one Lease. The case `lease-model` in `tests/e2e` compares it with a real
//! server. [`Faults`] describes an API server that misbehaves.

use crate::rng::Rng64;

/// One state of the object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object<T> {
    pub uid: u64,
    pub version: u64,
    pub content: T,
}

/// The reason why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    Missing,
    Conflict,
}

pub struct Server<T> {
    object: Option<Object<T>>,
    revision: u64,
}

impl<T: Clone + PartialEq> Server<T> {
    pub const fn new() -> Self {
        Self { object: None, revision: 0 }
    }

    pub fn get(&self) -> Result<Object<T>, Rejection> {
        self.object.clone().ok_or(Rejection::Missing)
    }

    pub fn create(&mut self, content: T) -> Result<Object<T>, Rejection> {
        if self.object.is_some() { Err(Rejection::Conflict) } else { Ok(self.store(None, content)) }
    }

    /// Replaces the object. Without a uid, it creates a missing Lease regardless of `version`.
    pub fn replace(&mut self, uid: Option<u64>, version: u64, content: T) -> Result<Object<T>, Rejection> {
        match self.object.clone() {
            None if uid.is_none() => self.create(content),
            Some(old) if uid.is_none_or(|uid| uid == old.uid) && version == old.version => {
                Ok(if content == old.content { old } else { self.store(Some(old.uid), content) })
            }
            None | Some(_) => Err(Rejection::Conflict),
        }
    }

    /// Changes only the metadata, as a controller does that writes an annotation.
    pub fn annotate(&mut self) -> Result<Object<T>, Rejection> {
        self.get().map(|old| self.store(Some(old.uid), old.content))
    }

    pub fn delete(&mut self) -> Result<Object<T>, Rejection> {
        self.object.take().ok_or(Rejection::Missing)
    }

    fn store(&mut self, uid: Option<u64>, content: T) -> Object<T> {
        self.revision += 1;
        self.object.insert(Object { uid: uid.unwrap_or(self.revision), version: self.revision, content }).clone()
    }
}

/// The current faults of an API server. The default is a healthy server, and times are in microseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    pub outage: Option<Outage>,
    /// The share of requests that get status 429, in thousandths.
    pub throttled_permille: u64,
    /// The number of upcoming requests that get status 429.
    pub throttles_next: u32,
    /// The share of applied writes that get status 500, in thousandths.
    pub failed_permille: u64,
    /// The share of applied writes whose reply is lost, in thousandths.
    pub unanswered_permille: u64,
    /// The number of upcoming applied writes whose reply is lost.
    pub drops_next: u32,
    /// The time before a write is applied, as behind a slow webhook.
    pub admission_delay: u64,
    /// The time between applying a write and replying.
    pub reply_delay: u64,
    pub watch: Watch,
    pub webhook: Option<Webhook>,
}

/// A complete outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// Connections are rejected at once.
    Rejects,
    /// Requests and replies vanish.
    Drops,
    /// The server is stopped, and serves the queued requests when it continues.
    Stalls,
}

impl Outage {
    pub const ALL: [Self; 3] = [Self::Rejects, Self::Drops, Self::Stalls];
}

/// The delivery of watch events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Watch {
    #[default]
    Prompt,
    Lags(u64),
    /// No event arrives, because the watch is forbidden or its server has vanished.
    Silent,
}

/// A mutating admission webhook that changes every update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Webhook {
    ReplacesAnnotations,
    KeepsRenewTime,
    ShortensDuration,
}

/// The fate of the reply to an applied write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Sent,
    Failed,
    Lost,
}

impl Faults {
    /// Decides whether the next request is throttled.
    pub fn throttles(&mut self, rng: &mut Rng64) -> bool {
        count_down(&mut self.throttles_next) || rng.permille(self.throttled_permille)
    }

    /// Decides what happens to the reply to an applied write.
    pub fn fate(&mut self, rng: &mut Rng64) -> Fate {
        if count_down(&mut self.drops_next) || rng.permille(self.unanswered_permille) {
            Fate::Lost
        } else if rng.permille(self.failed_permille) {
            Fate::Failed
        } else {
            Fate::Sent
        }
    }
}

fn count_down(count: &mut u32) -> bool {
    std::mem::replace(count, count.saturating_sub(1)) > 0
}
