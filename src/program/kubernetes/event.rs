//! Records an `events.k8s.io/v1` Event on the replica's pod whenever its leadership begins or ends.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use serde::de::IgnoredAny;

use super::publisher::{PublisherContext, RetryState, wait_for};
use super::settings::PodName;
use super::snapshot::Snapshot;
use crate::api_server::failure::Failure;
use crate::api_server::notation::timestamp;
use crate::clock::wall_clock;
use crate::clock::{self, Moment};
use crate::metrics::PublisherMetrics;
use crate::metrics::publishing::Code;
use crate::program::output::lines;
use crate::util::backoff::sleep;
use redleader_core::event::StepDown;
use redleader_core::name::Replica;
use redleader_core::reply::Token;

/// The `reportingController`, which must be a qualified name.
const REPORTER: &str = "redleader.dev/redleader";

/// The burst size of the rate limit.
const BURST: u32 = 10;
/// The refill interval of the rate limit, which allows 60 Events per hour.
const PER_EVENT: Duration = Duration::from_secs(60);
/// The queue's capacity. On overflow, the oldest Events are dropped and counted.
const MAX_WAITING: usize = 10;

/// Sends an Event for each transition, until the election has ended and the queue is empty.
pub(super) async fn publish(replica: Replica, mut context: PublisherContext, metrics: PublisherMetrics) {
    let mut retry = RetryState::new(metrics);
    let mut queue = EventQueue::new(clock::now());
    let mut last = Snapshot::default();
    let mut pause = Duration::ZERO;

    loop {
        let snapshot = context.snapshots.borrow_and_update().clone();
        queue.add_transitions(&last, &snapshot, clock::now());
        last = snapshot;

        let Some(next) = queue.waiting.front().cloned() else {
            retry.set_pending(false);
            if context.snapshots.changed().await.is_err() {
                return;
            }
            continue;
        };

        retry.set_pending(true);
        let mut snapshots = context.snapshots.clone();
        let attempt = async {
            sleep(pause).await;
            create(&context, &next.to_event(&replica, &context.pod)).await
        };
        tokio::select! {
            sent = attempt => match sent {
                Ok(()) => {
                    queue.waiting.pop_front();
                    retry.succeeded();
                    pause = Duration::ZERO;
                }
                Err(failure) => pause = retry.failed(&failure),
            },
            // Queue the new transition. The current Event is then retried under the same name.
            () = wait_for(&mut snapshots, |_| true) => {}
        }
    }
}

async fn create(context: &PublisherContext, event: &Event) -> Result<(), Failure> {
    match context.api.objects::<Event>(Some(&context.pod.namespace)).create::<IgnoredAny>(event).await {
        // A conflict means that an earlier attempt created the Event and its response was lost.
        Ok(_) | Err(Failure { code: Code::Conflict, .. }) => Ok(()),
        Err(failure) => Err(failure),
    }
}

/// The beginning or the end of a leadership.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Transition {
    Elected,
    SteppedDown(StepDown),
}

/// An Event that has not been sent yet.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PendingEvent {
    transition: Transition,
    token: Token,
    at: SystemTime,
    /// The number of Events dropped before this one.
    dropped: u32,
}

impl PendingEvent {
    fn to_event(&self, replica: &Replica, pod: &PodName) -> Event {
        let Self { transition, token, at, dropped } = self;
        let lock = &replica.lock;
        let (reason, action, mut note) = match transition {
            Transition::Elected => ("LeaderElected", "Elect", format!("leads lock {lock} with token {token}")),
            Transition::SteppedDown(cause) => {
                let note = format!("stopped leading lock {lock}: {}, token {token}", cause.as_str());
                ("LeaderSteppedDown", "StepDown", note)
            }
        };
        if *dropped > 0 {
            note.push_str(&format!(" ({dropped} events before this one were left out)"));
        }

        let is_warning = matches!(transition, Transition::SteppedDown(cause) if is_failure(*cause));
        let time = timestamp(*at);
        Event {
            metadata: ObjectMeta {
                name: Some(self.name(&pod.name, time)),
                namespace: Some(pod.namespace.clone()),
                ..ObjectMeta::default()
            },
            event_time: Some(MicroTime(time)),
            reporting_controller: Some(REPORTER.to_owned()),
            reporting_instance: Some(pod.name.chars().take(128).collect()),
            action: Some(action.to_owned()),
            reason: Some(reason.to_owned()),
            type_: Some(if is_warning { "Warning" } else { "Normal" }.to_owned()),
            note: Some(lines::line(&note, 1024)),
            regarding: Some(ObjectReference {
                api_version: Some("v1".to_owned()),
                kind: Some("Pod".to_owned()),
                name: Some(pod.name.clone()),
                namespace: Some(pod.namespace.clone()),
                uid: Some(pod.uid.clone()),
                ..ObjectReference::default()
            }),
            ..Event::default()
        }
    }

    /// Returns a deterministic name, so that a retry cannot create a duplicate.
    fn name(&self, pod: &str, at: Timestamp) -> String {
        let kind = match self.transition {
            Transition::Elected => 'e',
            Transition::SteppedDown(_) => 's',
        };
        // Truncate the pod name, so that the full name fits in 253 characters.
        let pod: String = pod.chars().take(200).collect();
        format!("{}.{kind}{:x}.{:x}", pod.trim_end_matches(['.', '-']), self.token, at.as_microsecond())
    }
}

/// Returns true if leadership was lost, or was given up because the app or a hook failed.
const fn is_failure(cause: StepDown) -> bool {
    !cause.is_voluntary() || matches!(cause, StepDown::AppUnhealthy | StepDown::HookFailed)
}

/// A queue of pending Events with a token-bucket rate limit.
struct EventQueue {
    waiting: VecDeque<PendingEvent>,
    dropped: u32,
    allowance: u32,
    refilled: Moment,
}

impl EventQueue {
    const fn new(now: Moment) -> Self {
        Self { waiting: VecDeque::new(), dropped: 0, allowance: BURST, refilled: now }
    }

    /// Adds the transitions between two snapshots.
    fn add_transitions(&mut self, before: &Snapshot, after: &Snapshot, now: Moment) {
        let same = |token| after.lead.as_ref().is_some_and(|lead| lead.token == token);
        if let Some(lead) = before.lead.as_ref().filter(|lead| !same(lead.token)) {
            let ended = after.ended.as_ref().filter(|ended| ended.token == lead.token);
            let cause = ended.map_or(StepDown::Expired, |ended| ended.reason);
            self.add(Transition::SteppedDown(cause), lead.token, wall_clock::now(), now);
        }
        let is_new = |token| before.lead.as_ref().is_none_or(|lead| lead.token != token);
        if let Some(lead) = after.lead.as_ref().filter(|lead| is_new(lead.token)) {
            self.add(Transition::Elected, lead.token, lead.since, now);
        }
    }

    fn add(&mut self, transition: Transition, token: Token, at: SystemTime, now: Moment) {
        while self.allowance < BURST && now.since(self.refilled) >= PER_EVENT {
            self.allowance += 1;
            self.refilled = self.refilled + PER_EVENT;
        }
        if self.allowance == BURST {
            self.refilled = now;
        }

        if self.allowance == 0 {
            self.dropped += 1;
            return;
        }
        self.allowance -= 1;
        self.waiting.push_back(PendingEvent { transition, token, at, dropped: std::mem::take(&mut self.dropped) });

        if self.waiting.len() > MAX_WAITING
            && let Some(oldest) = self.waiting.pop_front()
            && let Some(next) = self.waiting.front_mut()
        {
            next.dropped += oldest.dropped + 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::kubernetes::snapshot::{Ended, Lead};
    use redleader_core::name::{Identity, LockName};

    fn leading(token: Token) -> Snapshot {
        Snapshot {
            lead: Some(Lead { token, since: SystemTime::UNIX_EPOCH, displaced: Vec::new() }),
            ended: None,
            keeps_label: false,
        }
    }

    fn ended(token: Token, reason: StepDown) -> Snapshot {
        Snapshot { lead: None, ended: Some(Ended { token, reason }), keeps_label: false }
    }

    fn sent(queue: &mut EventQueue) -> Vec<(Transition, Token, u32)> {
        queue.waiting.drain(..).map(|event| (event.transition, event.token, event.dropped)).collect()
    }

    #[test]
    fn each_transition_is_one_event_even_if_two_come_at_once() {
        let now = clock::now();
        let mut queue = EventQueue::new(now);
        queue.add_transitions(&Snapshot::default(), &leading(1), now);
        queue.add_transitions(&leading(1), &leading(1), now);
        let again = Snapshot { ended: ended(1, StepDown::Lost).ended, ..leading(2) };
        queue.add_transitions(&leading(1), &again, now);
        queue.add_transitions(&again, &ended(2, StepDown::Resign), now);
        let expected = [
            (Transition::Elected, 1, 0),
            (Transition::SteppedDown(StepDown::Lost), 1, 0),
            (Transition::Elected, 2, 0),
            (Transition::SteppedDown(StepDown::Resign), 2, 0),
        ];
        assert_eq!(sent(&mut queue), expected);
    }

    #[test]
    fn events_are_rate_limited_and_dropped_ones_are_counted() {
        let (start, mut queue) = (clock::now(), EventQueue::new(clock::now()));
        let mut count = 0;
        for token in 1..=100 {
            let now = start + Duration::from_secs(token);
            queue.add_transitions(&Snapshot::default(), &leading(token), now);
            queue.add_transitions(&leading(token), &ended(token, StepDown::Lost), now);
            count += sent(&mut queue).iter().map(|(_, _, dropped)| 1 + dropped).sum::<u32>();
        }
        // The limit allows 10 at once and one per minute. The last dropped Events have not been reported yet.
        assert_eq!(count + queue.dropped, 200);
        assert_eq!(queue.dropped, 79);
        let now = start + Duration::from_secs(3600);
        queue.add_transitions(&Snapshot::default(), &leading(999), now);
        assert_eq!(sent(&mut queue)[0].0, Transition::Elected);
        assert_eq!(queue.dropped, 0);
    }

    #[test]
    fn events_that_do_not_fit_in_the_queue_are_counted() {
        let now = clock::now();
        let mut queue = EventQueue::new(now);
        for token in 1..=30 {
            queue.add_transitions(&Snapshot::default(), &leading(token), now + Duration::from_secs(token * 61));
        }
        let sent = sent(&mut queue);
        assert_eq!((sent.len(), sent[0].1, sent[0].2), (10, 21, 20));
    }

    #[test]
    fn an_event_has_all_fields_that_the_api_requires() {
        let replica = Replica { lock: LockName::parse("job").unwrap(), identity: Identity::parse("web-0").unwrap() };
        let pod = PodName { name: "w".repeat(253), namespace: "team-a".to_owned(), uid: "u-1".to_owned() };
        let event = PendingEvent {
            transition: Transition::SteppedDown(StepDown::RenewTimeout),
            token: 17,
            at: SystemTime::UNIX_EPOCH,
            dropped: 3,
        };
        let json = serde_json::to_value(event.to_event(&replica, &pod)).unwrap();
        assert_eq!(json["eventTime"], "1970-01-01T00:00:00.000000Z");
        assert_eq!(json["type"], "Warning");
        assert_eq!(json["metadata"]["namespace"], "team-a");
        assert_eq!(json["regarding"]["uid"], "u-1");
        assert_eq!(
            json["note"],
            "stopped leading lock job: renew-timeout, token 17 (3 events before this one were left out)"
        );
        assert!(json["metadata"]["name"].as_str().unwrap().len() <= 253);
        assert_eq!(json["reportingInstance"].as_str().unwrap().len(), 128);
    }
}
