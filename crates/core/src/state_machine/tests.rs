//! Table-driven tests of the protocol rules. The default setup has three nodes and a TTL of 1 s: validity 900 ms,
//! extend interval 250 ms, node timeout 50 ms, grace 125 ms, quarantine 1,100 ms. Times are in milliseconds, and every
//! reply takes 2 ms unless a row sets another latency.

use super::*;
use crate::event::{ExtendOutcome, ReleaseOutcome};
use crate::leadership::State;
use crate::name::Owner;
use crate::reply::{Answer, Claim, Op, RunId, Verdict};
use crate::timing::{Timing, TimingConfig};

mod cooldown;
mod health;
mod step_down;
mod waiting;

const TIME_0: u64 = 1_700_000_000_000_000;
const RIVAL: &str = "rival:0123456789012345678901";

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A core with a fake clock, and the requests and events that it has produced.
#[derive(Clone)]
struct Harness {
    core: Core,
    now: Moment,
    requests: Vec<(NodeIndex, NodeRequest)>,
    events: Vec<Event>,
    /// The server run and the wall clock step of each node.
    runs: Vec<u64>,
    step_us: Vec<i64>,
    /// The largest token of each node.
    tokens: Vec<u64>,
}

impl Harness {
    fn new(guarded: bool) -> Self {
        Self::with(3, guarded, &TimingConfig::with_ttl(ms(1000)))
    }

    fn with(nodes: usize, guarded: bool, config: &TimingConfig) -> Self {
        Self::with_app(nodes, guarded, config, None)
    }

    fn with_app(nodes: usize, guarded: bool, config: &TimingConfig, app_grace: Option<Duration>) -> Self {
        let setting = CoreConfig {
            identity: Identity::parse("me").unwrap(),
            lock_config: Arc::new(LockConfig::new(
                BackendKind::Redis,
                (0..nodes).map(|node| format!("n{node}:1")).collect(),
                "a,b,c".into(),
                &Timing::new(config).unwrap(),
            )),
            guarded,
            app_grace,
            rank: 0,
            seed: 1,
        };
        let now = Moment::from_micros(10_000_000);
        let mut core = Core::new(setting, now);
        core.supply([1; 16]);
        let runs = (1..).take(nodes).collect();
        let mut harness =
            Self { core, now, requests: vec![], events: vec![], runs, step_us: vec![0; nodes], tokens: vec![0; nodes] };
        harness.core.handle_timeout(now);
        harness.collect();
        harness
    }

    fn collect(&mut self) {
        while let Some(action) = self.core.poll_action() {
            match action {
                Action::Ask(node, request) => self.requests.push((node, request)),
                Action::Report(event) => self.events.push(event),
            }
        }
        if self.core.wants_nonce() {
            self.core.supply([2; 16]);
        }
    }

    /// Returns the latest request to `node`.
    fn last(&self, node: NodeIndex) -> NodeRequest {
        let request = self.requests.iter().rev().find(|(at, request)| *at == node && request.what != Operation::Survey);
        request.expect("the node received a request").1.clone()
    }

    /// Returns the latest acquire or extend to `node`.
    fn last_claim(&self, node: NodeIndex) -> NodeRequest {
        let is_claim = |request: &NodeRequest| matches!(request.what, Operation::Acquire(_) | Operation::Extend(_));
        let request = self.requests.iter().rev().find(|(at, request)| *at == node && is_claim(request));
        request.expect("the node received an acquire or extend").1.clone()
    }

    fn claim(&self, node: NodeIndex) -> Claim {
        match self.last_claim(node).what {
            Operation::Acquire(claim) | Operation::Extend(claim) => claim,
            other => panic!("expected an acquire or extend, got {other:?}"),
        }
    }

    fn sleep(&mut self, time: Duration) {
        let end = self.now + time;
        let mut steps = 0;
        while let Some(at) = self.core.poll_timeout().filter(|at| *at <= end) {
            steps += 1;
            assert!(steps < 1000, "the core is in a busy loop: {:?}", self.core);
            self.now = self.now.max(at);
            self.core.handle_timeout(self.now);
            self.collect();
        }
        self.now = end;
    }

    /// Sleeps until the next lock check starts.
    fn sleep_until_check(&mut self) {
        let before = self.rounds(Op::Check);
        while self.rounds(Op::Check) == before {
            self.sleep(ms(1));
        }
    }

    fn answer(&self, node: NodeIndex, verdict: Verdict) -> Answer {
        let local = self.now.as_micros() - 1000;
        Answer {
            verdict,
            owner: None,
            owner_token: None,
            left: Some(Duration::ZERO),
            token: if is_grant(verdict) { self.claim(node).token } else { self.tokens[node] },
            over: 0,
            ttl: Duration::ZERO,
            time_us: (TIME_0 + local).checked_add_signed(self.step_us[node]).unwrap(),
            run: RunId(self.runs[node]),
            quarantined: false,
        }
    }

    fn reply_to(&mut self, node: NodeIndex, request: &NodeRequest, outcome: Outcome, sent: Moment) {
        if let Outcome::Answer(answer) = &outcome {
            self.tokens[node] = answer.token;
        }
        let op = request.what.op();
        let reply =
            Reply { attempt: request.attempt, round: request.round, node, op, sent, received: self.now, outcome };
        self.core.handle_reply(self.now, reply);
        self.collect();
    }

    /// Answers the latest request to `node`, which was sent 2 ms ago.
    fn responds(&mut self, node: NodeIndex, verdict: Verdict, change: impl FnOnce(&mut Answer)) {
        let mut answer = self.answer(node, verdict);
        let request = if is_grant(verdict) { self.last_claim(node) } else { self.last(node) };
        change(&mut answer);
        self.reply_to(node, &request, Outcome::Answer(answer), self.now - ms(2));
    }

    fn fails(&mut self, node: NodeIndex, kind: Kind) {
        self.reply_to(node, &self.last(node), Outcome::Failed(kind), self.now - ms(2));
    }

    fn advance_round_trip(&mut self) {
        self.now = self.now + ms(2);
    }

    fn all(&mut self, verdict: Verdict) {
        self.advance_round_trip();
        let requests: Vec<NodeRequest> = (0..self.runs.len()).map(|node| self.last(node)).collect();
        for (node, request) in requests.iter().enumerate() {
            let answer = self.answer(node, verdict);
            self.reply_to(node, request, Outcome::Answer(answer), self.now - ms(2));
        }
    }

    fn all_report(&mut self, holder: impl Fn(&mut Answer)) {
        self.advance_round_trip();
        (0..self.runs.len()).for_each(|node| self.responds(node, Verdict::Seen, &holder));
    }

    fn all_fail(&mut self, kind: Kind) {
        self.advance_round_trip();
        (0..self.runs.len()).for_each(|node| self.fails(node, kind));
    }

    fn request(&mut self, request: &Request) {
        self.core.handle_request(self.now, request);
        self.collect();
    }

    /// Returns the time until the next timer.
    fn wait(&self) -> Duration {
        self.core.poll_timeout().unwrap().since(self.now)
    }

    /// Returns the number of rounds of this operation so far.
    fn rounds(&self, op: Op) -> usize {
        let requests = self.requests.iter().filter(|(node, request)| *node == 0 && request.what != Operation::Survey);
        requests.filter(|(_, request)| request.what.op() == op).count()
    }

    /// Answers the lock check with `free`, so that the core is waiting for the replies to its acquire.
    fn campaign(mut self) -> Self {
        self.all(Verdict::Free);
        self.advance_round_trip();
        self
    }

    fn lead(mut self) -> Self {
        self.all(Verdict::Free);
        self.all(Verdict::Granted);
        assert_eq!(self.state(), State::Leader);
        self
    }

    fn state(&self) -> State {
        self.core.leadership().state(self.now)
    }

    fn deadline_in(&self) -> Option<u64> {
        self.core.leadership().belief(self.now).map(|b| u64::try_from(b.deadline.since(self.now).as_millis()).unwrap())
    }

    fn ended(&self) -> Option<StepDown> {
        self.events
            .iter()
            .find_map(|event| if let Event::SteppedDown { reason, .. } = event { Some(*reason) } else { None })
    }

    fn released(&self) -> Vec<(NodeIndex, Ended)> {
        let release = |(node, request): &(NodeIndex, NodeRequest)| match request.what {
            Operation::Release { ended, .. } => Some((*node, ended)),
            _ => None,
        };
        self.requests.iter().filter_map(release).collect()
    }

    fn outcomes(&self) -> Vec<AcquireOutcome> {
        let outcome = |event: &Event| if let Event::Acquire { outcome, .. } = event { Some(*outcome) } else { None };
        self.events.iter().filter_map(outcome).collect()
    }
}

fn is_grant(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Granted | Verdict::Extended | Verdict::Refilled)
}

fn in_quarantine(left: u64) -> impl Fn(&mut Answer) {
    move |answer| {
        answer.quarantined = true;
        answer.left = Some(ms(left));
    }
}

fn held_by_rival(left: u64) -> impl Fn(&mut Answer) {
    move |answer| {
        answer.owner = Some(Owner::found(RIVAL));
        answer.owner_token = Some(5);
        answer.token = answer.token.max(5);
        answer.left = Some(ms(left));
    }
}

#[test]
fn the_same_inputs_give_the_same_core() {
    assert_eq!(Harness::new(false).lead().core, Harness::new(false).lead().core);
}

/// Each attempt has a new owner value, and a reply to an earlier attempt is not a vote (rule 8).
#[test]
fn rule_8_an_attempt_has_its_own_owner_value_and_its_own_votes() {
    let mut harness = Harness::new(false).campaign();
    let first_owner = harness.claim(1).owner;
    let first_request = harness.last_claim(1);

    // No node replies, so the first attempt times out, and the next lock check starts another.
    harness.sleep_until_check();
    let mut harness = harness.campaign();
    assert_eq!(harness.rounds(Op::Acquire), 2);
    assert_ne!(harness.claim(1).owner, first_owner);

    // The late grant has the current token, so that rule 9 alone would let it complete the quorum.
    harness.responds(0, Verdict::Granted, |_| {});
    let grant = harness.answer(1, Verdict::Granted);
    harness.reply_to(1, &first_request, Outcome::Answer(grant), harness.now - ms(2));
    assert_eq!(harness.state(), State::Campaigning);

    // The same grant counts as a reply to the current attempt.
    harness.responds(1, Verdict::Granted, |_| {});
    assert_eq!(harness.state(), State::Leader);
}

#[test]
fn rule_9_only_a_valid_grant_from_a_trusted_node_counts() {
    type Change = fn(&mut Harness, &mut Answer);
    let rows: [(&str, Change, bool); 9] = [
        ("granted with the attempt's token", |_, _| {}, true),
        ("granted with a smaller token", |_, answer| answer.token -= 1, false),
        ("granted in quarantine", |_, answer| answer.quarantined = true, false),
        ("the node has restarted", |_, answer| answer.run = RunId(77), false),
        ("the same server as another node", |_, answer| answer.run = RunId(1), false),
        ("a clock that stepped forward", |_, answer| answer.time_us += 200_000, false),
        ("a clock that stepped back", |_, answer| answer.time_us -= 200_000, false),
        ("a clock that moved within the margin", |_, answer| answer.time_us += 90_000, true),
        ("a verdict other than granted", |_, answer| answer.verdict = Verdict::Extended, false),
    ];
    for (row, change, counts) in rows {
        let mut harness = Harness::new(false).campaign();
        harness.responds(0, Verdict::Granted, |_| {});
        let mut changed = harness.answer(1, Verdict::Granted);
        change(&mut harness, &mut changed);
        harness.reply_to(1, &harness.last(1), Outcome::Answer(changed), harness.now - ms(2));
        assert_eq!(harness.state() == State::Leader, counts, "{row}");
    }
}

#[test]
fn rule_10_the_deadline_counts_from_the_send_time_and_never_moves_back() {
    let mut harness = Harness::new(false).lead();
    assert_eq!(harness.deadline_in(), Some(898));
    harness.sleep(ms(300));
    let before = harness.deadline_in();
    assert_eq!(before, Some(598));
    for (node, sent_ago, deadline_in) in [(0, 10, 598), (1, 20, 880), (2, 5, 890), (2, 50, 890)] {
        let answer = harness.answer(node, Verdict::Extended);
        harness.reply_to(node, &harness.last(node), Outcome::Answer(answer), harness.now - ms(sent_ago));
        assert_eq!(harness.deadline_in(), Some(deadline_in), "node {node} sent {sent_ago} ms ago");
    }
}

/// A quorum of votes wins only if at least half of the validity remains, which is 450 ms here (rule 11).
#[test]
fn rule_11_a_win_needs_half_of_the_validity() {
    for (sent_ago, outcome) in [(2, AcquireOutcome::Won), (449, AcquireOutcome::Won), (451, AcquireOutcome::Late)] {
        let mut harness = Harness::new(false).campaign();
        for node in [0, 1] {
            let answer = harness.answer(node, Verdict::Granted);
            harness.reply_to(node, &harness.last_claim(node), Outcome::Answer(answer), harness.now - ms(sent_ago));
        }
        assert_eq!(harness.outcomes(), [outcome], "sent {sent_ago} ms ago");
    }
}

#[test]
fn rule_12_a_leadership_ends_once_and_no_reply_revives_it() {
    let mut harness = Harness::new(false).lead();
    harness.sleep(ms(300));
    let late = harness.clone();
    harness.now = harness.now + ms(700); // Stopped by a signal: no timer ran.
    assert!(!harness.core.leadership().is_leading(harness.now), "leadership expires without a timer");
    harness.responds(0, Verdict::Extended, |_| {});
    harness.responds(1, Verdict::Extended, |_| {});
    assert_eq!((harness.ended(), harness.deadline_in()), (Some(StepDown::Expired), None));
    assert_eq!(harness.released().len(), 3);
    let stepped_down = |event: &&Event| matches!(event, Event::SteppedDown { .. });
    assert_eq!(harness.events.iter().filter(stepped_down).count(), 1);

    let mut harness = late;
    harness.responds(0, Verdict::Extended, |answer| answer.over = answer.token);
    assert_eq!(harness.state(), State::Leader, "one node cannot end a leadership");
    harness.responds(1, Verdict::Extended, |answer| answer.over = answer.token);
    assert_eq!(harness.ended(), Some(StepDown::Superseded));
}

#[test]
fn rule_13_a_round_without_a_quorum_is_repeated_when_its_node_timeout_has_passed() {
    let mut harness = Harness::new(false).lead();
    harness.sleep(ms(248));
    assert_eq!(harness.rounds(Op::Extend), 1, "the extend interval starts at the acquire");
    harness.responds(0, Verdict::Extended, |_| {});
    harness.sleep(ms(48));
    assert_eq!(harness.rounds(Op::Extend), 1);
    harness.sleep(ms(3));
    assert_eq!(harness.rounds(Op::Extend), 2);
    harness.advance_round_trip();
    harness.responds(0, Verdict::Extended, |_| {});
    harness.responds(1, Verdict::Refilled, |_| {});
    harness.sleep(ms(240));
    assert_eq!(harness.rounds(Op::Extend), 2);
    harness.sleep(ms(15));
    assert_eq!(harness.rounds(Op::Extend), 3);
    let outcomes: Vec<_> = harness
        .events
        .iter()
        .filter_map(|event| if let Event::Extend { outcome, .. } = event { Some(*outcome) } else { None })
        .collect();
    assert_eq!(outcomes, [ExtendOutcome::NoQuorum, ExtendOutcome::Ok]);
}

#[test]
fn an_extend_fails_at_the_deadline_less_grace_and_the_lock_is_released_at_the_deadline() {
    for (guarded, stops, released_after) in [(false, None, 898), (true, None, 898), (true, Some(800), 800)] {
        let mut harness = Harness::new(guarded).lead();
        let token = harness.claim(0).token;
        harness.sleep(ms(772));
        assert_eq!(harness.state(), State::Leader);
        harness.sleep(ms(2));
        assert_eq!(harness.state(), State::SteppingDown);
        let extends = harness.requests.len();
        if let Some(at) = stops {
            harness.sleep(ms(at - 774));
            harness.request(&Request::WorkStopped(token));
        } else {
            harness.sleep(ms(123));
            assert_eq!(harness.requests.len(), extends, "no extend follows the step-down");
            assert_eq!(harness.ended(), None);
            harness.sleep(ms(2));
        }
        assert_eq!(harness.ended(), Some(StepDown::RenewTimeout), "guarded {guarded}");
        let at = harness
            .events
            .iter()
            .find_map(|event| if let Event::SteppedDown { at, .. } = event { Some(*at) } else { None });
        assert_eq!(at.unwrap().since(Moment::from_micros(10_004_000)), ms(released_after));
    }
}

#[test]
fn leadership_ends_when_a_majority_reports_a_loss_but_not_a_minority() {
    let mut harness = Harness::new(false).lead();
    harness.sleep(ms(250));
    harness.responds(0, Verdict::LostOwner, held_by_rival(500));
    assert_eq!(harness.state(), State::Leader);
    harness.responds(1, Verdict::Extended, |_| {});
    assert_eq!(harness.state(), State::Leader);
    harness.responds(2, Verdict::LostOwner, held_by_rival(500));
    assert_eq!(harness.ended(), Some(StepDown::Lost));
}

#[test]
fn rule_9_a_reply_sent_before_the_nodes_loss_does_not_count() {
    let mut harness = Harness::new(false).lead();
    harness.sleep(ms(250));
    let early = harness.last(0);
    harness.responds(0, Verdict::LostOwner, held_by_rival(500));
    harness.advance_round_trip();
    let answer = harness.answer(0, Verdict::Extended);
    harness.reply_to(0, &early, Outcome::Answer(answer), harness.now - ms(4));
    harness.responds(1, Verdict::LostOwner, held_by_rival(500));
    assert_eq!(harness.ended(), Some(StepDown::Lost));
}

#[test]
fn rule_14_release_goes_to_every_node_that_may_have_a_grant() {
    type Respond = fn(&mut Harness, NodeIndex);
    let held: Respond = |harness, node| harness.responds(node, Verdict::Held, held_by_rival(500));
    let rows: [(&str, Respond, bool); 5] = [
        ("held", held, false),
        ("quarantined", |harness, node| harness.responds(node, Verdict::Quarantined, in_quarantine(300)), false),
        ("granted", |harness, node| harness.responds(node, Verdict::Granted, |_| {}), true),
        ("any error", |harness, node| harness.fails(node, Kind::Oom), true),
        ("no answer", |_, _| {}, true),
    ];
    for (row, respond, is_released) in rows {
        let mut harness = Harness::with(5, false, &TimingConfig::with_ttl(ms(1000))).campaign();
        respond(&mut harness, 4);
        for node in 0..3 {
            held(&mut harness, node);
        }
        assert_eq!(harness.outcomes(), [AcquireOutcome::Held], "{row}");
        let released = harness.released();
        assert_eq!(released.contains(&(4, Ended::Aborted)), is_released, "{row}");
        assert!(released.contains(&(3, Ended::Aborted)), "{row}: a node with a request outstanding");
        assert!(!released.contains(&(0, Ended::Aborted)), "{row}: a node that is held");
    }
}

/// An attempt starts only if the lock check found the lock free on a quorum of nodes that can vote (rule 17).
#[test]
fn rule_17_an_attempt_starts_only_if_a_quorum_could_vote() {
    type Respond = fn(&mut Harness, NodeIndex);
    let free: Respond = |harness, node| harness.responds(node, Verdict::Free, |_| {});
    let held: Respond = |harness, node| harness.responds(node, Verdict::Seen, held_by_rival(500));
    let quarantined: Respond = |harness, node| harness.responds(node, Verdict::Free, in_quarantine(300));
    let down: Respond = |harness, node| harness.fails(node, Kind::Timeout);
    let same: Respond = |harness, node| harness.responds(node, Verdict::Free, |answer| answer.run = RunId(1));
    for (row, responds, starts) in [
        ("all free", [free, free, free], true),
        ("a quorum free", [free, down, free], true),
        ("one free, one down", [free, down, held], false),
        ("one free, one in quarantine", [free, quarantined, down], false),
        ("the same server twice", [free, same, down], false),
        ("all held", [held, held, held], false),
    ] {
        let mut harness = Harness::new(false);
        harness.advance_round_trip();
        for (node, respond) in responds.iter().enumerate() {
            respond(&mut harness, node);
        }
        assert_eq!(harness.core.live_attempt().is_some(), starts, "{row}");
    }
}

/// A release notification does not replace the lock check before an attempt (rule 17).
#[test]
fn rule_17_a_standby_checks_the_lock_after_a_release_before_it_acquires() {
    for standbys in 0..=3 {
        let mut harness = Harness::new(false);
        harness.all_report(held_by_rival(500));
        harness.core.lock.standbys = standbys;

        harness.core.handle_wake(harness.now);
        harness.collect();
        harness.sleep(Jitter::crowd_spread(standbys, harness.core.timing()));
        assert_eq!((harness.rounds(Op::Check), harness.rounds(Op::Acquire)), (2, 0), "{standbys} standbys");

        harness.all(Verdict::Free);
        assert_eq!(harness.rounds(Op::Acquire), 1, "{standbys} standbys");
    }
}

#[test]
fn rule_18_tokens_are_above_all_seen_and_follow_the_median_clock() {
    let token = |seen: u64, steps: [i64; 3]| {
        let mut harness = Harness::new(false);
        harness.step_us = steps.to_vec();
        harness.advance_round_trip();
        for node in 0..3 {
            if harness.core.live_attempt().is_none() {
                harness.responds(node, Verdict::Free, |answer| answer.token = seen);
            }
        }
        harness.claim(0).token
    };
    let clock = TIME_0 + 10_001_000;
    assert_eq!(token(0, [0, 0, 0]), clock);
    assert_eq!(token(0, [0, 300_000, 0]), clock, "the lower median of two");
    assert_eq!(token(0, [-300_000, 0, 0]), clock - 300_000, "the lower median of two");
    // Two addresses of one server, whose clock is far ahead, count as one reading.
    let mut harness = Harness::new(false);
    (harness.runs, harness.step_us) = (vec![1, 1, 3], vec![500_000, 500_000, 0]);
    harness.all(Verdict::Free);
    assert_eq!(harness.claim(0).token, clock, "the lower median of two servers");
    assert_eq!(token(clock + 77, [0, 0, 0]), clock + 78, "the token exceeds all tokens seen");
}

#[test]
fn a_servers_clock_counts_through_its_second_address_while_the_first_is_silent() {
    let mut harness = Harness::new(false);
    harness.runs = vec![1, 2, 1];
    harness.advance_round_trip();
    harness.responds(0, Verdict::Free, |_| {});
    harness.sleep(ms(1500));
    harness.fails(0, Kind::Timeout);
    harness.sleep_until_check();
    harness.advance_round_trip();
    for node in [1, 2] {
        harness.responds(node, Verdict::Free, |_| {});
    }
    let clock = TIME_0 + harness.now.as_micros() - 1000;
    assert_eq!(harness.claim(1).token, clock, "the token follows the clocks of both servers");
}

#[test]
fn rule_18_outdated_raises_the_token_and_asks_all_again_four_times() {
    let mut harness = Harness::new(false);
    harness.all(Verdict::Free);
    let mut tokens = vec![harness.claim(0).token];
    for _ in 0..5 {
        harness.advance_round_trip();
        let above = harness.claim(0).token + 1000;
        harness.responds(0, Verdict::Outdated, |answer| answer.token = above);
        harness.responds(1, Verdict::Outdated, |answer| answer.token = above);
        if harness.core.live_attempt().is_some() {
            assert!(harness.claim(2).token > above);
            tokens.push(harness.claim(2).token);
        }
    }
    assert_eq!(tokens.len(), 5);
    assert_eq!(harness.outcomes(), [AcquireOutcome::Outdated]);
    assert_eq!(harness.released(), [(2, Ended::Aborted)], "rule 14: outdated nodes need no release");
}

#[test]
fn rule_19_the_strongest_keeps_its_votes_and_everyone_else_aborts() {
    // This replica holds one of five nodes. Each row lists the nodes that rivals hold, with their tokens; the rest are
    // down.
    for (row, theirs, keeps) in [
        ("as many nodes and a smaller token", vec![(1, 4)], true),
        ("as many nodes and a larger token", vec![(1, u64::MAX >> 12)], false),
        ("more nodes", vec![(1, 4), (2, 4)], false),
        ("two others with one each", vec![(1, 3), (2, 3)], false),
    ] {
        let mut harness = Harness::with(5, false, &TimingConfig::with_ttl(ms(1000))).campaign();
        harness.responds(0, Verdict::Granted, |_| {});
        for (node, token) in &theirs {
            harness.responds(*node, Verdict::Held, |answer| {
                answer.owner = Some(Owner::found(RIVAL));
                answer.owner_token = Some(*token);
                answer.left = Some(ms(900));
            });
        }
        for node in theirs.len() + 1..5 {
            harness.fails(node, Kind::Connect);
        }
        harness.sleep(ms(3));
        assert_eq!(harness.core.live_attempt().is_some(), keeps, "{row}");
        assert_eq!(harness.released().is_empty(), keeps, "{row}");
    }
}

#[test]
fn rule_19_a_distant_node_is_awaited_if_its_vote_decides() {
    // The first node answers at once, the second is in quarantine, the third is ten times farther.
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    harness.responds(0, Verdict::Free, |_| {});
    harness.responds(1, Verdict::Free, in_quarantine(1000));
    harness.sleep(ms(20));
    harness.responds(2, Verdict::Free, |_| {});
    assert_eq!(harness.state(), State::Campaigning, "the lock check waits for the distant node");
    harness.advance_round_trip();
    harness.responds(0, Verdict::Granted, |_| {});
    harness.responds(1, Verdict::Quarantined, |answer| answer.left = Some(ms(1000)));
    harness.sleep(ms(20));
    harness.responds(2, Verdict::Granted, |_| {});
    assert_eq!(harness.state(), State::Leader, "the attempt waits for that node: {:?}", harness.outcomes());
    // The attempt waits for a silent node until the node timeout, but not if it can no longer win.
    let mut harness = Harness::new(false).campaign();
    harness.responds(0, Verdict::Granted, |_| {});
    harness.responds(1, Verdict::Quarantined, |answer| answer.left = Some(ms(1000)));
    harness.sleep(ms(47));
    assert_eq!(harness.state(), State::Campaigning);
    harness.sleep(ms(2));
    assert_eq!(harness.outcomes(), [AcquireOutcome::Quarantined]);
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    harness.responds(0, Verdict::Free, in_quarantine(1000));
    harness.responds(1, Verdict::Free, in_quarantine(1000));
    harness.sleep(ms(49));
    assert!(harness.wait() > ms(300), "the standby sleeps during the quarantine");
}

#[test]
fn a_silent_node_does_not_make_another_node_a_duplicate() {
    let mut harness = Harness::new(false);
    // The first address led to the second node's server for a while, and is now unreachable.
    harness.runs = vec![2, 2, 3];
    harness.all(Verdict::Free);
    harness.all(Verdict::Granted);
    assert_eq!(harness.state(), State::Leader);
    harness.sleep(ms(250));
    harness.fails(0, Kind::Connect);
    harness.responds(1, Verdict::Extended, |_| {});
    harness.responds(2, Verdict::Extended, |_| {});
    let leadership = harness.core.leadership();
    assert_eq!(leadership.nodes[1].error, None);
    assert_eq!(harness.deadline_in(), Some(898), "both votes count");
}

#[test]
fn a_node_keeps_its_vote_when_another_address_is_redirected_to_its_server() {
    let mut harness = Harness::new(false).lead();
    harness.sleep(ms(250));
    // The first address is redirected to the second node's server.
    harness.runs[0] = harness.runs[1];
    for node in 0..3 {
        harness.responds(node, Verdict::Extended, |_| {});
    }
    let leadership = harness.core.leadership();
    let errors: Vec<Option<Kind>> = leadership.nodes.iter().map(|node| node.error).collect();
    assert_eq!(errors, [Some(Kind::SameNode), None, None]);
    assert_eq!(harness.deadline_in(), Some(898), "both servers still vote");
}

/// This is outside the guarantee: a host that is frozen or copied together with its clock learns of its loss only from
/// the nodes.
#[test]
fn a_leader_frozen_with_its_clock_leads_until_no_quorum_is_left() {
    let mut harness = Harness::new(false).lead();
    harness.sleep(ms(250));
    // Another replica has led and left meanwhile, perhaps for hours, but no time has passed on the local clock.
    assert_eq!(harness.state(), State::Leader);
    let token = harness.claim(0).token;
    for node in 0..2 {
        assert_eq!(harness.ended(), None);
        harness.responds(node, Verdict::LostOver, |answer| {
            answer.over = token;
            answer.token = token + 1;
        });
    }
    assert_eq!(harness.ended(), Some(StepDown::Superseded));
    assert_ne!(harness.state(), State::Leader);
}

#[test]
fn rule_19_a_stale_reply_does_not_settle_the_request_in_flight() {
    let mut harness = Harness::new(false).campaign();
    let early = harness.last_claim(2);
    let above = harness.claim(0).token + 1000;
    harness.responds(0, Verdict::Outdated, |answer| answer.token = above);
    harness.responds(1, Verdict::Outdated, |answer| answer.token = above);
    let raised = harness.claim(2).token;
    assert!(raised > above, "the token was raised, and all were asked again");
    // The third node's reply to the first request is late or a failure, and the node has been asked again since.
    for outcome in
        [Outcome::Answer(harness.answer(2, Verdict::Outdated)), Outcome::Failed(Kind::Timeout), Outcome::Unsent]
    {
        let mut harness = harness.clone();
        harness.reply_to(2, &early, outcome.clone(), harness.now);
        assert_eq!(harness.claim(2).token, raised, "{outcome:?} must not raise the token again");
        harness.responds(0, Verdict::Granted, |_| {});
        harness.fails(1, Kind::Connect);
        assert_eq!(harness.state(), State::Campaigning, "{outcome:?} must not settle the second request");
        harness.responds(2, Verdict::Granted, |_| {});
        assert_eq!(harness.state(), State::Leader, "{outcome:?}");
    }
}

#[test]
fn rule_19_two_fast_answers_do_not_discard_a_vote_in_flight() {
    let mut harness = Harness::new(false);
    harness.all(Verdict::Free);
    let began = harness.now;
    let micros = Duration::from_micros;
    let mut granted = harness.answer(0, Verdict::Granted);
    let mut held = harness.answer(1, Verdict::Held);
    held_by_rival(1000)(&mut held);
    held.owner_token = Some(u64::MAX >> 12);
    // The rival is stronger, so the attempt is lost as soon as the round is over.
    for (node, answer, after) in [(0, granted.clone(), 40), (1, held, 60)] {
        harness.now = began + micros(after);
        harness.reply_to(node, &harness.last_claim(node), Outcome::Answer(answer), began);
    }
    harness.sleep(micros(200));
    granted.run = RunId(3);
    harness.reply_to(2, &harness.last_claim(2), Outcome::Answer(granted), began);
    assert_eq!(harness.state(), State::Leader, "{:?}", harness.outcomes());
}

#[test]
fn rule_20_a_key_in_its_last_millisecond_causes_no_back_off() {
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    harness.responds(0, Verdict::Free, |_| {});
    harness.responds(1, Verdict::Seen, held_by_rival(0));
    harness.fails(2, Kind::Timeout);
    let wait = harness.wait();
    assert!((ms(1)..=ms(2)).contains(&wait), "expected a check at key expiry, got {wait:?}");
}

#[test]
fn rule_20_a_standby_sleeps_until_the_lock_can_be_free_and_a_release_wakes_it() {
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    for (node, left) in [(0, 150), (1, 100), (2, 200)] {
        harness.responds(node, Verdict::Seen, held_by_rival(left));
    }
    let wait = harness.wait();
    assert!((ms(150)..=ms(151)).contains(&wait), "expected the quorum-th expiry plus jitter, got {wait:?}");
    harness.core.handle_wake(harness.now);
    let wait = harness.wait();
    assert!(wait <= ms(1), "expected a check right after the release, got {wait:?}");
    harness.sleep(ms(1));
    assert_eq!(harness.rounds(Op::Check), 2);
}

#[test]
fn rule_20_a_wake_up_during_a_round_is_not_lost() {
    let mut harness = Harness::new(false);
    harness.core.handle_wake(harness.now);
    harness.all_report(held_by_rival(800));
    let wait = harness.wait();
    assert!(wait <= ms(1), "expected an immediate check, got {wait:?}");
}

/// Makes a node report another holder with this TTL.
fn held_with(ttl: Duration) -> impl Fn(&mut Answer) {
    move |answer| {
        held_by_rival(500)(answer);
        answer.ttl = ttl;
    }
}

fn foreign_key(left: Duration) -> impl Fn(&mut Answer) {
    move |answer| {
        answer.owner = Some(Owner::found("c29tZSByYW5kb20gdmFsdWU="));
        answer.left = Some(left);
    }
}

#[test]
fn rule_21_only_a_node_that_loses_a_long_ttl_is_untrusted_for_longer() {
    type Change = Box<dyn Fn(&mut Answer)>;
    let rows: [(&str, Change, u64); 6] = [
        ("the same TTL", Box::new(held_with(ms(1000))), 1100),
        ("a shorter TTL", Box::new(held_with(ms(500))), 1100),
        ("a longer TTL", Box::new(held_with(ms(8000))), 8800),
        ("a TTL above the maximum", Box::new(held_with(ms(86_400_001))), 1100),
        ("a foreign key", Box::new(foreign_key(ms(4000))), 4400),
        ("a long foreign key, capped at 10 x TTL", Box::new(foreign_key(ms(3_600_000))), 11_000),
    ];
    for (row, change, untrusted_ms) in rows {
        let mut harness = Harness::new(false);
        harness.advance_round_trip();
        harness.responds(0, Verdict::Seen, &*change);
        harness.responds(1, Verdict::Free, |_| {});
        harness.responds(2, Verdict::Seen, held_by_rival(500));
        assert_eq!(harness.core.leadership().quarantine, ms(1100), "{row}: one node cannot raise the quarantine");
        // Two nodes restart without their data.
        (harness.runs[0], harness.runs[1]) = (11, 12);
        harness.sleep(ms(600));
        for node in 0..2 {
            harness.responds(node, Verdict::Free, in_quarantine(1100));
        }
        let views = harness.core.leadership().nodes;
        let left = |node: NodeIndex| views[node].quarantined_until.unwrap().since(harness.now);
        assert_eq!((left(0), left(1)), (ms(untrusted_ms), ms(1100)), "{row}");
    }
}

#[test]
fn rule_21_a_longer_ttl_on_a_quorum_is_reported_once_and_dropped_with_its_holder() {
    let mut harness = Harness::new(false);
    let used = |harness: &Harness| harness.core.leadership().quarantine;
    for _ in 0..2 {
        harness.all_report(held_with(ms(8000)));
        assert_eq!(used(&harness), ms(8800));
        harness.sleep(ms(600));
        harness.all_report(held_with(ms(1000)));
        assert_eq!(used(&harness), ms(1100), "no node has lost data");
        harness.sleep(ms(600));
    }
    let is_report = |event: &&Event| matches!(event, Event::Quarantine { .. });
    assert_eq!(harness.events.iter().filter(is_report).count(), 1);
}

#[test]
fn a_faulty_node_costs_the_leader_only_one_vote() {
    type Respond = Box<dyn Fn(&mut Harness)>;
    let extended = |change: fn(&mut Answer)| -> Respond {
        Box::new(move |harness| harness.responds(0, Verdict::Extended, change))
    };
    let rows: [(&str, Respond); 6] = [
        ("a foreign key", Box::new(|harness| harness.responds(0, Verdict::LostOwner, foreign_key(ms(600_000))))),
        (
            "a rival with a TTL of one day",
            Box::new(|harness| harness.responds(0, Verdict::LostOwner, held_with(ms(86_400_000)))),
        ),
        ("`over` is damaged", extended(|answer| answer.over = (1 << 53) - 1)),
        ("a later leadership", extended(|answer| (answer.over, answer.token) = (answer.token + 5, answer.token + 5))),
        ("`token` is damaged", extended(|answer| answer.token = (1 << 53) - 1)),
        ("`ttl` is damaged", extended(|answer| answer.ttl = Duration::from_millis((1 << 53) - 1))),
    ];
    for (row, respond) in rows {
        for nodes in [3, 5] {
            let mut harness = Harness::with(nodes, false, &TimingConfig::with_ttl(ms(1000))).lead();
            let token = harness.claim(0).token;
            for _ in 0..20 {
                harness.sleep(ms(248));
                harness.advance_round_trip();
                respond(&mut harness);
                for node in 1..nodes {
                    // The other nodes confirm every extend.
                    harness.responds(node, Verdict::Extended, |_| {});
                }
                assert_eq!(harness.claim(1).quarantine, ms(1100), "{row}");
                assert!(harness.deadline_in() > Some(600), "{row}: {:?}", harness.deadline_in());
            }
            let is_report = |event: &&Event| matches!(event, Event::NodeLost { .. } | Event::Node { .. });
            assert!(harness.events.iter().filter(is_report).count() <= 1, "{row}: {:?}", harness.events);
            // The faulty node does not push the next token out of range either.
            harness.request(&Request::Shutdown);
            assert!(harness.core.lock.largest_token < token + 10, "{row}");
        }
    }
}

#[test]
fn a_voluntary_step_down_extends_while_the_work_stops_and_waits_for_the_handover() {
    let config = TimingConfig { handover_delay: ms(400), stop_timeout: ms(600), ..TimingConfig::with_ttl(ms(1000)) };
    // Columns: reason, guarded, time until the work stops, time until the release.
    for (reason, guarded, stops, ends) in [
        (StepDown::Resign, false, None, 400),
        (StepDown::Resign, true, Some(100), 400),
        (StepDown::Resign, true, Some(550), 550),
        (StepDown::Shutdown, false, None, 0),
        (StepDown::Shutdown, true, Some(550), 550),
    ] {
        let mut harness = Harness::with(3, guarded, &config).lead();
        let (token, began) = (harness.claim(0).token, harness.now);
        let request = match reason {
            StepDown::Shutdown => Request::Shutdown,
            _ => Request::Resign { reason, cooldown: Duration::ZERO },
        };
        harness.request(&request);
        assert!(!harness.core.leadership().is_leading(harness.now), "readiness is withdrawn first");
        while harness.ended().is_none() && harness.now < began + ms(900) {
            if stops.is_some_and(|at| began + ms(at) == harness.now) {
                harness.request(&Request::WorkStopped(token));
            }
            for node in 0..3 {
                if matches!(harness.last(node).what, Operation::Extend(_)) && harness.ended().is_none() {
                    harness.responds(node, Verdict::Extended, |_| {});
                }
            }
            if harness.ended().is_none() {
                harness.sleep(ms(1));
            }
        }
        assert_eq!((harness.ended(), harness.now.since(began)), (Some(reason), ms(ends)), "guarded {guarded}");
    }
}

#[test]
fn drain_keeps_a_held_lock_and_stops_campaigning() {
    let mut harness = Harness::new(false).lead();
    harness.request(&Request::Drain);
    assert_eq!(harness.state(), State::Draining);
    assert!(harness.core.leadership().is_leading(harness.now));
    let mut standby = Harness::new(false);
    standby.request(&Request::Drain);
    standby.all(Verdict::Free);
    assert_eq!(standby.core.live_attempt(), None);
    let wait = standby.wait();
    assert!(wait >= ms(400), "a draining standby checks again too soon: {wait:?}");
}

#[test]
fn shutdown_cleans_up_an_attempt_and_ends_when_the_nodes_have_answered() {
    let mut harness = Harness::new(false);
    harness.all(Verdict::Free);
    harness.request(&Request::Shutdown);
    assert_eq!(harness.released().len(), 3);
    for node in 0..3 {
        assert!(!harness.core.is_finished());
        let outcome =
            if node == 2 { Outcome::Failed(Kind::Timeout) } else { Outcome::Released { deleted: true, time_us: 1 } };
        harness.reply_to(node, &harness.last(node), outcome, harness.now);
    }
    assert!(harness.core.is_finished());
    let partial = |event: &&Event| matches!(event, Event::Release { outcome: ReleaseOutcome::Partial, .. });
    assert_eq!(harness.events.iter().filter(partial).count(), 1);
}

#[test]
fn misconfigured_nodes_are_rejected_only_when_all_have_answered() {
    for (row, kinds, refused) in [
        ("three shards of a cluster", [Some(Kind::Moved), Some(Kind::Moved), Some(Kind::Moved)], true),
        ("two shards, one down", [Some(Kind::Moved), Some(Kind::Moved), Some(Kind::Timeout)], false),
        ("two shards and a node", [Some(Kind::Moved), Some(Kind::Moved), None], true),
        ("one shard and two nodes", [Some(Kind::Moved), None, None], false),
        ("wrong passwords", [Some(Kind::Auth), Some(Kind::Auth), Some(Kind::Auth)], false),
    ] {
        let mut harness = Harness::new(false);
        harness.advance_round_trip();
        for (node, kind) in kinds.into_iter().enumerate() {
            match kind {
                Some(kind) => harness.fails(node, kind),
                None => harness.responds(node, Verdict::Seen, held_by_rival(500)),
            }
        }
        assert_eq!(harness.core.refused().is_some(), refused, "{row}");
    }
}

#[test]
fn a_reconnect_does_not_shorten_the_back_off_after_a_lost_attempt() {
    let mut harness = Harness::new(false);
    harness.all(Verdict::Free);
    harness.all_fail(Kind::Protocol);
    assert_eq!(harness.outcomes(), [AcquireOutcome::NoQuorum]);
    let wait = harness.wait();
    harness.core.handle_node(harness.now, &NodeEvent::Up { node: 0, run: RunId(1), replid: 1, evicts: false });
    harness.collect();
    assert!(wait >= ms(25) && harness.core.poll_timeout().unwrap() >= harness.now + wait.min(ms(25)));
    // After a lock check that reached no node, however, a new connection does end the back-off.
    let mut alone = Harness::new(false);
    alone.all_fail(Kind::Connect);
    alone.core.handle_node(alone.now, &NodeEvent::Up { node: 0, run: RunId(1), replid: 1, evicts: false });
    assert!(alone.wait() <= ms(1));
}

#[test]
fn a_wake_up_that_finds_the_same_holder_reports_no_change() {
    let mut harness = Harness::new(false);
    for _ in 0..3 {
        harness.all_report(held_by_rival(800));
        harness.core.handle_wake(harness.now);
        assert!(harness.core.leadership().holder(harness.now).is_none(), "a released lock has no holder");
        harness.sleep(ms(1));
    }
    assert_eq!(harness.events.iter().filter(|event| matches!(event, Event::HolderChanged { .. })).count(), 1);
}

#[test]
fn a_node_that_rejects_writes_is_reported_once_over_many_attempts() {
    let mut harness = Harness::new(false);
    for _ in 0..5 {
        harness.all(Verdict::Free);
        harness.all_fail(Kind::Oom);
        for (node, _) in harness.released().split_off(harness.released().len() - 3) {
            let release = harness.last(node);
            harness.reply_to(node, &release, Outcome::Released { deleted: false, time_us: 1 }, harness.now);
        }
        assert!(harness.core.leadership().nodes.iter().all(|node| node.error == Some(Kind::Oom)));
        harness.sleep(ms(500));
    }
    let is_report = |event: &&Event| matches!(event, Event::Node { .. });
    assert_eq!(harness.events.iter().filter(is_report).count(), 3);
    harness.all(Verdict::Free);
    harness.all(Verdict::Granted);
    assert_eq!(harness.events.iter().filter(is_report).count(), 6, "each recovery is reported once");
}

#[test]
fn a_key_problem_is_reported_once_until_it_is_resolved() {
    let no_expiry = |answer: &mut Answer| {
        answer.owner = Some(Owner::found("somebody"));
        answer.left = None;
    };
    let mut harness = Harness::new(false);
    for _ in 0..4 {
        harness.all_report(no_expiry);
        assert!(harness.wait() >= ms(25), "rule 20: keys without expiry cause a back-off");
        harness.sleep(ms(400));
    }
    assert_eq!(harness.events.iter().filter(|event| matches!(event, Event::NoExpiry { .. })).count(), 3);
    let mut leader = Harness::new(false).lead();
    let lost =
        |harness: &Harness| harness.events.iter().filter(|event| matches!(event, Event::NodeLost { .. })).count();
    for (verdict, reported) in
        [(Verdict::LostOwner, 1), (Verdict::LostOwner, 1), (Verdict::Refilled, 1), (Verdict::LostOwner, 2)]
    {
        leader.sleep(ms(250));
        leader.advance_round_trip();
        leader.responds(1, Verdict::Extended, |_| {});
        leader.responds(2, Verdict::Extended, |_| {});
        leader.responds(0, verdict, |answer| answer.owner = Some(Owner::found("somebody")));
        assert_eq!(lost(&leader), reported);
    }
}

#[test]
fn rule_20_jitter_grows_with_the_number_of_standbys() {
    for (standbys, latest) in [(0, 300), (50, 25_000), (100_000, 50_000)] {
        let mut harness = Harness::new(false);
        harness.core.lock.standbys = standbys;
        let mut waits: Vec<u64> = (0..2000).map(|_| harness.core.crowd_jitter().as_micros() as u64).collect();
        waits.sort_unstable();
        let (first, last) = (waits[0], waits[waits.len() - 1]);
        assert!(first <= latest / 20 && last <= latest, "{standbys}: {first} to {last} us");
        assert!(last > latest * 9 / 10, "{standbys}: the longest delay is only {last} us");
    }
}

#[test]
fn rule_20_few_standbys_check_at_once_however_many_nodes_announce_the_release() {
    let mut harness = Harness::new(false);
    harness.all_report(held_by_rival(800));
    harness.core.lock.standbys = 100;
    let checks_within = |time: Duration| {
        let has_checked = |seed: &u64| {
            let mut harness = harness.clone();
            harness.core.sequences.jitter = Jitter::new(*seed);
            (0..3).for_each(|_| harness.core.handle_wake(harness.now));
            harness.collect();
            harness.sleep(time);
            harness.rounds(Op::Check) > 1
        };
        (0..1000).filter(has_checked).count()
    };
    let first = checks_within(Duration::ZERO);
    assert!((10..=30).contains(&first), "{first} of 1000 standbys check at once");
    assert_eq!(checks_within(Duration::from_micros(999)), first);
    assert!(checks_within(ms(10)) < first + 20, "few followers start early");
    assert_eq!(checks_within(ms(50)), 1000);
}

#[test]
fn rule_20_on_a_lease_each_lost_attempt_widens_the_jitter_until_the_replica_wins() {
    for (backend, estimates) in [(BackendKind::Lease, [4, 16, 64, 100, 100]), (BackendKind::Redis, [0; 5])] {
        let mut harness = Harness::with(1, false, &TimingConfig::with_ttl(ms(1000)));
        Arc::make_mut(&mut harness.core.config.lock_config).backend = backend;
        for estimate in estimates {
            harness.all(Verdict::Free);
            harness.responds(0, Verdict::Held, held_by_rival(100));
            assert_eq!(harness.core.crowd(), estimate, "{backend:?}");
            harness.sleep_until_check();
        }
        assert_eq!(harness.lead().core.crowd(), 0, "{backend:?}");
    }
}

#[test]
fn the_failover_gap_starts_at_the_last_known_leadership() {
    let gaps = |harness: &Harness| -> Vec<Option<Duration>> {
        let gap = |event: &Event| if let Event::Elected { gap, .. } = event { Some(*gap) } else { None };
        harness.events.iter().filter_map(gap).collect()
    };
    let mut harness = Harness::new(false);
    harness.all_report(held_by_rival(100));
    harness.sleep_until_check();
    let mut harness = harness.lead();
    let gap = gaps(&harness)[0].unwrap();
    // The rival's key had 100 ms of 1 s left, so its last extend was 900 ms before the lock check.
    assert!(gap >= ms(990) && gap < ms(1250), "the gap starts at the rival's last extend: {gap:?}");
    for _ in 0..40 {
        harness.sleep(ms(248));
        harness.all(Verdict::Extended);
    }
    let request = Request::Resign { reason: StepDown::Resign, cooldown: Duration::ZERO };
    harness.request(&request);
    harness.sleep_until_check();
    let harness = harness.lead();
    let gap = gaps(&harness)[1].unwrap();
    assert!(gap < ms(200), "the gap excludes the replica's own leadership: {gap:?}");
}

#[test]
fn a_release_that_leaves_no_quorum_free_is_reported_with_its_nodes() {
    for (row, answers, reported) in [
        ("nobody answers", [false, false, false], Some(vec![0, 1, 2])),
        ("one answers", [false, true, false], Some(vec![0, 2])),
        ("a quorum is free", [true, true, false], None),
        ("all answer", [true, true, true], None),
    ] {
        let mut harness = Harness::new(false).lead();
        harness.sleep(ms(248));
        harness.all(Verdict::Extended);
        harness.request(&Request::Shutdown);
        for (node, answers) in answers.into_iter().enumerate() {
            let released = Outcome::Released { deleted: true, time_us: 1 };
            let outcome = if answers { released } else { Outcome::Failed(Kind::Connect) };
            harness.reply_to(node, &harness.last(node), outcome, harness.now);
        }
        assert!(harness.core.is_finished(), "{row}");
        let held = harness.events.iter().find_map(|event| match event {
            Event::NotReleased { nodes, left } => Some((nodes.clone(), *left)),
            _ => None,
        });
        assert_eq!(held.as_ref().map(|(nodes, _)| nodes.clone()), reported, "{row}");
        assert!(held.is_none_or(|(_, left)| left <= ms(1000) && left > ms(950)), "{row}: the keys last one TTL");
    }
}

#[test]
fn a_node_that_may_evict_is_reported_when_it_is_first_seen() {
    let mut harness = Harness::new(false);
    let mut up = |evicts| {
        harness.core.handle_node(harness.now, &NodeEvent::Up { node: 1, run: RunId(2), replid: 1, evicts });
        harness.collect();
        harness.events.iter().filter(|event| matches!(event, Event::Evicts { node: 1 })).count()
    };
    assert_eq!([up(false), up(true), up(true), up(false), up(true)], [0, 1, 1, 1, 2]);
}

#[test]
fn frozen_clocks_are_reported_once_and_do_not_affect_the_healthy_node() {
    let mut harness = Harness::new(false);
    let frozen = harness.answer(0, Verdict::Free).time_us;
    for _ in 0..40 {
        harness.advance_round_trip();
        for node in 0..2 {
            harness.responds(node, Verdict::Free, |answer| answer.time_us = frozen);
        }
        harness.responds(2, Verdict::Free, |_| {});
        harness.sleep(ms(600));
    }
    let stepped = harness.events.iter().filter(|event| matches!(event, Event::ClockStepped { .. })).count();
    assert_eq!(stepped, 2, "one report per frozen node");
    let errors: Vec<Option<Kind>> = harness.core.leadership().nodes.iter().map(|node| node.error).collect();
    assert_eq!(errors, [Some(Kind::Clock), Some(Kind::Clock), None]);
    let changes = harness.events.iter().filter(|event| matches!(event, Event::Node { .. })).count();
    assert_eq!(changes, 2, "{:?}", harness.events);
}

#[test]
fn work_that_survives_its_kill_keeps_the_lock_until_it_has_stopped() {
    let mut harness = Harness::new(true);
    health::run_for(&mut harness, health::World::Empty, ms(100));
    let token = harness.core.work().unwrap();
    harness.request(&Request::Shutdown);
    harness.request(&Request::WorkSurvives(token));
    // Twice the stop timeout.
    health::run_for(&mut harness, health::World::Empty, ms(20_000));
    assert!(harness.core.belief().is_some());

    let mut partitioned = harness.clone();
    partitioned.sleep(ms(2000));
    assert!(partitioned.core.belief().is_none() && partitioned.released().is_empty());

    harness.request(&Request::WorkStopped(token));
    assert!(!harness.released().is_empty());
}
