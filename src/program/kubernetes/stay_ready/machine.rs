//! The state machine that decides for how long a former leader passes its probe. It does no IO and reads no clock.

use std::time::Duration;

use crate::clock::Moment;
use redleader_core::leadership::Leadership;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The time for which a list of the Services is valid. The request to step down follows it at once.
const LIST_VALIDITY: Duration = Duration::from_secs(1);
/// The longest time for which the pod stays Ready after the release of the lock.
pub(crate) const STAY_LIMIT: Duration = Duration::from_secs(5);
/// The time that the kubelet gets to see the probe fail. It probes every second.
const MARK_LIMIT: Duration = Duration::from_secs(2);

/// The state of one replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Machine {
    /// The probe passes exactly while the replica leads.
    #[default]
    Following,
    /// No Service bypasses the proxy, so a step-down of this leadership may keep the pod Ready.
    Permitted { token: Token, until: Moment },
    /// That step-down has begun, and the probe still passes.
    Staying { token: Token, until: Moment },
    /// The successor has marked the pod unready. The kubelet writes `Ready` at once only if the probe's result changes,
    /// so until it has seen a failure, a new leadership would leave the mark in place for up to 10 s.
    Marked { until: Moment },
}

/// The inputs of one step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts {
    now: Moment,
    /// The replica's leadership, unless that has begun to end.
    leading: Option<Token>,
    /// The leadership whose lock the replica still holds, and its deadline.
    held: Option<(Token, Moment)>,
    is_marked: bool,
}

impl Facts {
    /// `is_marked` is true if the pod shows the successor's mark.
    pub(crate) fn of(leadership: &Leadership, is_marked: bool, now: Moment) -> Self {
        let held = leadership.belief(now).map(|belief| (belief.token, belief.deadline));
        let leading = held.map(|(token, _)| token).filter(|_| leadership.is_leading(now));
        Self { now, leading, held, is_marked }
    }

    /// Returns the end of the stay after the leadership `token`. A hung election cannot prolong it.
    fn stay_until(self, token: Token, earlier: Moment) -> Moment {
        match self.held {
            Some((held, deadline)) if held == token => deadline + STAY_LIMIT,
            Some(_) | None => earlier.min(self.now + STAY_LIMIT),
        }
    }
}

impl Machine {
    /// Records that a list has just shown no bypass to the leader with this token.
    pub(crate) fn permit(&mut self, token: Token, now: Moment) {
        *self = Self::Permitted { token, until: now + LIST_VALIDITY };
    }

    /// Takes a step, and returns the request for the election if the stay begins.
    pub(crate) fn advance(&mut self, facts: Facts) -> Option<Request> {
        let now = facts.now;
        if self.deadline().is_some_and(|deadline| deadline <= now) {
            *self = Self::Following;
        }

        match *self {
            Self::Permitted { token, .. } if facts.leading != Some(token) => {
                *self = Self::Staying { token, until: facts.stay_until(token, now + STAY_LIMIT) };
                return Some(Request::SkipHandoverDelay(token));
            }
            Self::Staying { .. } if facts.is_marked => *self = Self::Marked { until: now + MARK_LIMIT },
            Self::Staying { .. } if facts.leading.is_some() => *self = Self::Following,
            Self::Staying { token, until } => *self = Self::Staying { token, until: facts.stay_until(token, until) },
            Self::Marked { .. } if !facts.is_marked => *self = Self::Following,
            Self::Following | Self::Permitted { .. } | Self::Marked { .. } => {}
        }
        None
    }

    /// Returns the time at which the state ends by itself.
    pub(crate) const fn deadline(self) -> Option<Moment> {
        match self {
            Self::Following => None,
            Self::Permitted { until, .. } | Self::Staying { until, .. } | Self::Marked { until } => Some(until),
        }
    }

    /// Returns true if the probe passes even if the replica does not lead.
    pub(crate) const fn keeps_ready(self) -> bool {
        matches!(self, Self::Permitted { .. } | Self::Staying { .. })
    }

    pub(crate) fn passes_probe(self, is_leading: bool, now: Moment) -> bool {
        if self.deadline().is_some_and(|deadline| now < deadline) { self.keeps_ready() } else { is_leading }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: Token = 7;

    fn at(seconds: u64) -> Moment {
        Moment::from_micros(1_000_000_000) + Duration::from_secs(seconds)
    }

    fn standby(seconds: u64) -> Facts {
        Facts { now: at(seconds), leading: None, held: None, is_marked: false }
    }

    fn stepping_down(seconds: u64) -> Facts {
        Facts { held: Some((TOKEN, at(seconds + 8))), ..standby(seconds) }
    }

    fn staying() -> Machine {
        let mut machine = Machine::default();
        machine.permit(TOKEN, at(0));
        assert_eq!(machine.advance(Facts { leading: Some(TOKEN), ..stepping_down(0) }), None);
        assert_eq!(machine.advance(stepping_down(0)), Some(Request::SkipHandoverDelay(TOKEN)));
        machine
    }

    #[test]
    fn a_step_down_without_a_fresh_list_fails_the_probe_and_keeps_its_delay() {
        let mut stale = Machine::default();
        stale.permit(TOKEN, at(0));

        for mut machine in [Machine::default(), stale] {
            assert!(!machine.passes_probe(false, at(1)));
            assert_eq!(machine.advance(stepping_down(1)), None);
            assert!(!machine.passes_probe(false, at(1)));
        }
    }

    #[test]
    fn the_probe_passes_during_a_long_drain_and_for_five_seconds_after_the_release() {
        let mut machine = staying();
        for facts in [stepping_down(7), stepping_down(14), standby(20), standby(24)] {
            assert_eq!(machine.advance(facts), None);
            assert!(machine.passes_probe(false, facts.now), "{facts:?}");
        }
        assert!(!machine.passes_probe(false, at(25)));
    }

    #[test]
    fn a_hung_election_cannot_keep_the_pod_ready() {
        assert!(staying().passes_probe(false, at(12)) && !staying().passes_probe(false, at(13)));
    }

    #[test]
    fn a_marked_pod_fails_its_probe_until_the_kubelet_has_noticed_even_if_it_leads_again() {
        let mut machine = staying();
        machine.advance(Facts { is_marked: true, ..standby(1) });
        assert!(!machine.passes_probe(true, at(2)) && machine.passes_probe(true, at(3)));

        machine.advance(standby(2));
        assert!(machine.passes_probe(true, at(2)));
    }

    #[test]
    fn the_permission_does_not_reach_the_next_leadership() {
        let mut machine = staying();
        machine.advance(Facts { leading: Some(TOKEN + 1), ..standby(1) });

        assert_eq!(machine.advance(standby(2)), None);
        assert!(!machine.passes_probe(false, at(2)));
    }
}
