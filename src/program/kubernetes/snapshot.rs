//! Reduces the election's state to a [`Snapshot`], which changes only when there is something new to publish.

use std::time::{Duration, SystemTime};

use tokio::sync::watch;

use crate::clock::wall_clock;
use crate::clock::{BootTimer, Moment};
use crate::driver::watch::Watch;
use redleader_core::event::StepDown;
use redleader_core::leadership::Leadership;
use redleader_core::name::Identity;
use redleader_core::reply::Token;

/// The leadership state to publish.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Snapshot {
    /// This replica's current leadership, if any.
    pub(super) lead: Option<Lead>,
    /// The end of this replica's last leadership, if any.
    pub(super) ended: Option<Ended>,
    /// True while a former leader with a proxy leaves its label to its successor, so that the Service is never empty.
    pub(super) keeps_label: bool,
}

/// A leadership of this replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lead {
    pub(super) token: Token,
    /// The wall-clock start time, for display only.
    pub(super) since: SystemTime,
    /// The identities of the previous holders, most recent first.
    pub(super) displaced: Vec<String>,
}

/// The end of a leadership of this replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ended {
    pub(super) token: Token,
    pub(super) reason: StepDown,
}

/// Sends a new snapshot whenever the state to publish changes, until the election has ended.
pub(super) async fn follow(
    mut watch: Watch,
    timer: BootTimer,
    identity: Identity,
    has_proxy: bool,
    snapshots: watch::Sender<Snapshot>,
) {
    let mut tracker = Tracker { identity, snapshot: Snapshot::default(), previous_holders: Vec::new() };
    let mut label = KeptLabel::default();
    let mut is_first = true;
    watch.started(Watch::PUBLISH_WITHIN).await;

    loop {
        let (leadership, now) = watch.snapshot();
        let keeps_label = has_proxy && label.observe(&leadership, now);
        let snapshot = Snapshot { keeps_label, ..tracker.observe(&leadership, now) };

        // The publishers wait for the first snapshot, so it is sent even if it equals the channel's initial value.
        snapshots.send_if_modified(|last| {
            let is_new = is_first || *last != snapshot;
            last.clone_from(&snapshot);
            is_new
        });
        is_first = false;

        // Set a timer, because a hung election would not report the end of its leadership.
        let wake_at = if snapshot.lead.is_some()
            && let Some(belief) = &leadership.belief
        {
            Some(belief.work_until)
        } else {
            label.until.filter(|until| now < *until)
        };
        let is_open = match watch.turned(&timer, wake_at).await {
            Ok(is_open) => is_open,
            // If the timer fails, keep publishing the election's updates.
            Err(_) => watch.changed().await,
        };

        if !is_open {
            // The election has ended, so this replica no longer leads, regardless of the last update.
            snapshots.send_modify(|snapshot| snapshot.end(StepDown::Shutdown));
            return;
        }
    }
}

impl Snapshot {
    /// Ends the current leadership, if there is one.
    fn end(&mut self, reason: StepDown) {
        self.keeps_label = false;
        if let Some(lead) = self.lead.take() {
            self.ended = Some(Ended { token: lead.token, reason });
        }
    }
}

/// The time for which a former leader with a proxy keeps its label after it has seen another holder.
pub(super) const LABEL_OVERLAP: Duration = Duration::from_secs(5);

/// The state behind [`Snapshot::keeps_label`].
#[derive(Default)]
struct KeptLabel {
    has_led: bool,
    /// The end of [`LABEL_OVERLAP`], or `None` until another holder has been seen.
    until: Option<Moment>,
}

impl KeptLabel {
    /// Returns true if this replica no longer leads, but keeps its label.
    fn observe(&mut self, leadership: &Leadership, now: Moment) -> bool {
        if leadership.belief.is_some() {
            *self = Self { has_led: true, until: None };
        } else if let Some(holder) = leadership.holder(now) {
            // Requests cannot be forwarded to a holder without a proxy.
            self.has_led &= holder.owner.address().is_some();
            self.until.get_or_insert(now + LABEL_OVERLAP);
        }

        self.has_led && !leadership.is_leading(now) && self.until.is_none_or(|until| now < until)
    }
}

/// The state needed to derive snapshots from successive leadership values.
struct Tracker {
    identity: Identity,
    snapshot: Snapshot,
    /// The previous holders, most recent first.
    previous_holders: Vec<String>,
}

/// The number of previous holders to remember. A successor may fail before it has cleared its predecessor's pod.
const MAX_PREVIOUS_HOLDERS: usize = 4;

impl Tracker {
    fn observe(&mut self, leadership: &Leadership, now: Moment) -> Snapshot {
        self.remember_holder(leadership);

        if let Some(belief) = &leadership.belief
            && leadership.is_leading(now)
        {
            // A new token means a new leadership, even if the end of the last one was not seen.
            let is_new = self.snapshot.lead.as_ref().is_none_or(|lead| lead.token != belief.token);
            if is_new {
                let since = wall_clock::time_of(belief.since, now);
                let lead = Lead { token: belief.token, since, displaced: self.previous_holders.clone() };
                self.snapshot.end(leadership.last_step_down.unwrap_or(StepDown::Expired));
                self.snapshot.lead = Some(lead);
            }
        } else {
            let reason = leadership.belief.as_ref().and_then(|belief| belief.over(now)).or(leadership.last_step_down);
            self.snapshot.end(reason.unwrap_or(StepDown::Expired));
        }

        self.snapshot.clone()
    }

    /// Moves the holder to the front of the previous holders, unless it has this replica's identity.
    fn remember_holder(&mut self, leadership: &Leadership) {
        if let Some(holder) = &leadership.holder
            && let Some(identity) = holder.owner.identity()
            && identity != self.identity.as_str()
        {
            self.previous_holders.retain(|known| known != identity);
            self.previous_holders.insert(0, identity.to_owned());
            self.previous_holders.truncate(MAX_PREVIOUS_HOLDERS);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use redleader_core::leadership::{Belief, Holder, State, Vote};
    use redleader_core::name::Owner;

    const SECOND: Duration = Duration::from_secs(1);

    fn at(seconds: u64) -> Moment {
        Moment::from_micros(seconds * 1_000_000)
    }

    fn standby(holder: &str) -> Leadership {
        let owner = Owner::new(&Identity::parse(holder).unwrap(), [7; 16]);
        let holder = Some(Holder { owner, token: None, until: at(1000) });
        Leadership { holder, ..Leadership::standby(&[], Vote::Unknown) }
    }

    fn leading(token: Token, until: Moment) -> Leadership {
        let belief = Belief {
            token,
            since: at(1),
            work_until: until,
            deadline: until + SECOND,
            extended_at: at(1),
            stepping_down: None,
        };
        Leadership { phase: State::Leader, belief: Some(belief), holder: None, ..standby("x") }
    }

    fn tracker() -> Tracker {
        Tracker {
            identity: Identity::parse("me").unwrap(),
            snapshot: Snapshot::default(),
            previous_holders: Vec::new(),
        }
    }

    fn lead_of(snapshot: &Snapshot) -> Option<(Token, String)> {
        snapshot.lead.as_ref().map(|lead| (lead.token, lead.displaced.join(" ")))
    }

    #[test]
    fn a_leadership_displaces_the_last_holders() {
        let mut tracker = tracker();
        assert_eq!(tracker.observe(&standby("a"), at(1)), Snapshot::default());
        tracker.observe(&standby("b"), at(2));
        // An earlier process with this replica's identity does not count as another holder.
        tracker.observe(&standby("me"), at(3));
        assert_eq!(lead_of(&tracker.observe(&leading(7, at(10)), at(4))), Some((7, "b a".to_owned())));
        // An extend changes nothing.
        let first = tracker.snapshot.clone();
        assert_eq!(tracker.observe(&leading(7, at(20)), at(5)), first);
    }

    #[test]
    fn a_leadership_ends_at_its_deadline_or_on_a_step_down() {
        let mut tracker = tracker();
        tracker.observe(&leading(7, at(10)), at(4));
        let ended = |reason| Snapshot { lead: None, ended: Some(Ended { token: 7, reason }), keeps_label: false };
        assert_eq!(tracker.observe(&leading(7, at(10)), at(10)), ended(StepDown::RenewTimeout));
        let mut tracker = self::tracker();
        tracker.observe(&leading(7, at(10)), at(4));
        assert_eq!(tracker.observe(&leading(7, at(10)), at(12)), ended(StepDown::Expired));
        let mut tracker = self::tracker();
        tracker.observe(&leading(7, at(10)), at(4));
        let mut resigning = leading(7, at(10));
        resigning.belief.as_mut().unwrap().stepping_down = Some(StepDown::Resign);
        assert_eq!(tracker.observe(&resigning, at(5)), ended(StepDown::Resign));
    }

    #[test]
    fn consecutive_leaderships_are_distinguished() {
        let mut tracker = tracker();
        tracker.observe(&leading(7, at(10)), at(4));
        let again = Leadership { last_step_down: Some(StepDown::Lost), ..leading(9, at(20)) };
        let snapshot = tracker.observe(&again, at(12));
        assert_eq!(lead_of(&snapshot), Some((9, String::new())));
        assert_eq!(snapshot.ended, Some(Ended { token: 7, reason: StepDown::Lost }));
    }
}
