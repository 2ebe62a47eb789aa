//! The world's API server: it serves calls under the current faults, and feeds the watches.

use std::time::Duration;

use redleader_core::cas::{Call, Entry, Response, Stored};
use redleader_core::moment::micros;
use redleader_core::name::Owner;
use redleader_core::reply::{Cause, Kind};
use test_model::api_server::{Fate, Faults, Object, Outage, Rejection, Watch, Webhook};

use super::client_go::{self, compared_fields};
use super::world::{Event, Input, Message, World};
use super::{SECOND, Verdict, ensure};

const UNAVAILABLE: Kind = Kind::Exact(Cause::ApiAway);

impl World {
    /// Replaces the API server's faults. A watch that resumes starts with the current state.
    pub fn set_faults(&mut self, faults: Faults) {
        let before = std::mem::replace(&mut self.faults, faults);
        for message in std::mem::take(&mut self.stalled) {
            self.schedule(self.now, Event::Arrive(message));
        }
        if before.outage.is_some() || before.watch == Watch::Silent {
            self.notify_watches();
        }
    }

    pub fn content(&self) -> Option<Entry> {
        self.server.get().ok().map(|object| object.content)
    }

    /// Deletes the Lease, and creates a new object if `content` is given.
    pub fn recreate(&mut self, content: Option<Entry>) {
        if self.server.delete().is_ok() {
            self.notify_watches();
        }
        if let Some(content) = content {
            self.create(content).unwrap();
            self.notify_watches();
        }
    }

    /// Removes the holder, as a release does.
    pub fn clear_holder(&mut self) {
        let Object { uid, version, content } = self.server.get().unwrap();
        self.cleared_token = Some(content.token);
        self.server.replace(Some(uid), version, Entry { holder: None, ..content }).unwrap();
        self.notify_watches();
    }

    /// Removes the holder, the duration and the times, as kubert's release does.
    pub fn make_blank(&mut self) {
        let Ok(Object { uid, version, content }) = self.server.get() else { return };
        let blank = Entry { holder: None, duration: client_go::DURATION, renewed_us: 0, ..content };
        self.server.replace(Some(uid), version, blank).unwrap();
        self.notify_watches();
    }

    pub fn annotate(&mut self) {
        if self.server.annotate().is_ok() {
            self.notify_watches();
        }
    }

    /// Handles a call that has reached the server.
    pub fn admit(&mut self, message: Message) {
        let outage = self.faults.outage;
        match outage {
            Some(Outage::Rejects) => self.respond(&message, 0, Err(UNAVAILABLE)),
            Some(Outage::Drops) => {}
            Some(Outage::Stalls) => self.stalled.push(message),
            None if self.faults.throttles(&mut self.rng) => self.respond(&message, 0, Err(Kind::Exact(Cause::ApiBusy))),
            None => {
                let delay = if message.call == Call::Read { 0 } else { self.faults.admission_delay };
                self.disturb(self.now + delay);
                self.schedule(self.now + delay, Event::Apply(message));
            }
        }
    }

    pub fn apply(&mut self, message: &Message) -> Verdict {
        let before = self.server.get().ok();
        let result = match &message.call {
            Call::Read => self.server.get(),
            Call::Create(entry) => self.create(in_whole_seconds(entry)),
            Call::Replace(version, entry) => {
                let (uid, version) = version.split_once('/').unwrap();
                let entry = self.mutate(in_whole_seconds(entry));
                self.server.replace(uid.parse().ok().filter(|_| !self.omits_uid), version.parse().unwrap(), entry)
            }
        };

        let mut fate = Fate::Sent;
        let mut delay = 0;
        let version = before.as_ref().map_or(0, |it| it.version);
        if self.faults.webhook.is_some()
            && message.call != Call::Read
            && result.as_ref().is_ok_and(|it| it.version == version)
        {
            self.unchanged_version = version;
        }

        // Only a write that has changed the Lease is checked, and reaches the watches.
        if let Some(Object { content, .. }) = result.clone().ok().filter(|after| before.as_ref() != Some(after)) {
            let is_invisible = message.slot < self.ours
                && self.faults.webhook.is_none()
                && before.as_ref().is_some_and(|it| compared_fields(&it.content) == compared_fields(&content));
            ensure(!is_invisible, || format!("client-go cannot see the write of {content:?}"))?;

            // A release that a webhook has undone cannot stop a late acquire, which then blocks the lock for one TTL.
            let is_undone = version == self.unchanged_version;
            // A release leaves a restored holder in place, so a late extend can still renew it.
            let is_restored =
                before.is_some_and(|it| it.content.holder == content.holder && it.content.renewed_us < self.created_us);
            let is_excused = self.omits_uid || is_undone || is_restored;
            let again = content.holder.filter(|holder| self.released.contains(holder) && !is_excused);
            ensure(again.is_none(), || format!("the Lease has {again:?} again after its release"))?;

            self.notify_watches();
            self.writes += 1;
            (fate, delay) = (self.faults.fate(&mut self.rng), self.faults.reply_delay);
        }

        // The write has taken effect even if its response fails or is lost.
        let response = match result {
            Ok(object) => Response::Found(self.stored(object)),
            Err(Rejection::Missing) => Response::Missing,
            Err(Rejection::Conflict) => Response::Conflict,
        };
        match fate {
            Fate::Sent => self.respond(message, delay, Ok(response)),
            Fate::Failed => self.respond(message, delay, Err(UNAVAILABLE)),
            Fate::Lost => {}
        }
        Ok(())
    }

    fn create(&mut self, content: Entry) -> Result<Object<Entry>, Rejection> {
        self.server.create(content).inspect(|_| self.created_us = self.wall() / SECOND * SECOND)
    }

    fn mutate(&self, entry: Entry) -> Entry {
        match (self.faults.webhook, self.content()) {
            (Some(Webhook::ReplacesAnnotations), _) => Entry { token: 0, ..entry },
            (Some(Webhook::KeepsRenewTime), Some(old)) => Entry { renewed_us: old.renewed_us, ..entry },
            (Some(Webhook::ShortensDuration), _) => Entry { duration: Duration::from_secs(1), ..entry },
            _ => entry,
        }
    }

    fn respond(&mut self, message: &Message, delay: u64, response: Result<Response, Kind>) {
        if let Some(at) = self.arrival(message.slot, delay) {
            self.schedule(at, Event::Input(message.slot, message.generation, Input::Response(message.id, response)));
        }
    }

    fn notify_watches(&mut self) {
        let lag = match self.faults.watch {
            _ if self.faults.outage.is_some() => None,
            Watch::Silent => None,
            Watch::Prompt => Some(0),
            Watch::Lags(lag) => Some(lag),
        };
        for slot in 0..self.ours {
            let previous = self.slots[slot].watched.take().map(Box::new);
            let Some(at) = lag.and_then(|lag| self.arrival(slot, lag)) else { continue };
            self.slots[slot].last_watch_event = self.slots[slot].last_watch_event.max(at);
            let stored = self.server.get().ok().map(|object| self.stored(object));
            self.slots[slot].watched = stored.clone();
            self.input(self.slots[slot].last_watch_event, slot, Input::Change { previous, stored });
        }
    }

    /// Converts the object as the binary's Lease backend does.
    fn stored(&self, Object { uid, version, content: mut entry }: Object<Entry>) -> Stored {
        let is_restored = entry.renewed_us < self.created_us;
        if is_restored && entry.holder.as_ref().is_none_or(Owner::is_reservation) {
            (entry.holder, entry.renewed_us) = (None, 0);
        }
        Stored { object: uid.to_string().into(), is_restored, version: format!("{uid}/{version}").into(), entry }
    }
}

fn in_whole_seconds(entry: &Entry) -> Entry {
    Entry { duration: Duration::from_secs(micros(entry.duration).div_ceil(SECOND)), ..entry.clone() }
}
