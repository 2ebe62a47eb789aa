//! Link tests for cases that the single-lock simulation cannot cover: several locks, and plain Redsync locks.

use std::time::Duration;

use redleader_core::link::{Action, ConnectionId, Link, Peer, Pending, Response};
use redleader_core::moment::Moment;
use redleader_core::name::Owner;
use redleader_core::reply::{Claim, Ended, Kind, NodeRequest, Operation, Outcome, Plain, RunId, Step};

const TIMEOUT: Duration = Duration::from_millis(100);
const PEER: Peer = Peer { run: RunId(1), replid: 1, evicts: false, unfit: None, trip: Duration::ZERO };

#[test]
fn a_release_uses_the_connection_of_its_acquire_and_only_elections_repeat_it_after_a_reconnect() {
    let owner = Owner::found("a:1");
    let plain = |step| Operation::Plain(Plain { key: "key".into(), value: owner.clone(), step });
    let claim = Claim { owner: owner.clone(), ttl: TIMEOUT, token: 1, quarantine: TIMEOUT };
    let release = Operation::Release { owner: owner.clone(), token: 1, ended: Ended::Aborted, successor: None };
    for (acquire, release, expected) in [
        (Operation::Acquire(claim), release, &[0, 0, 1][..]),
        (plain(Step::Acquire { ttl: TIMEOUT }), plain(Step::Release), &[0, 0]),
    ] {
        let mut link = connected();
        ask(&mut link, at(0), 0, acquire);
        link.handle_timeout(at(100));
        ask(&mut link, at(100), 0, release);
        link.handle_connected(at(110), 1, PEER);
        assert_eq!((writes(&mut link).as_slice(), link.awaited().count()), (expected, 1));
    }
}

#[test]
fn a_reply_resets_the_shared_connection_timeout_but_unblocks_only_its_own_lock() {
    let mut link = connected();
    (0..2).for_each(|lock| ask(&mut link, at(0), lock, Operation::Survey));
    (0..2).for_each(|lock| ask(&mut link, at(50), lock, Operation::Survey));
    assert_eq!(writes(&mut link), [0, 0]);
    link.handle_answer(at(60), 0, Response::Done(Outcome::Survey { subscribers: None, list: None }), true);
    assert_eq!(writes(&mut link), [0]);
    link.handle_timeout(at(159));
    assert_eq!((link.current(), link.poll_timeout()), (Some(0), Some(at(160))));
    link.handle_timeout(at(160));
    assert_eq!(link.current(), None);
}

#[test]
fn an_extend_renews_an_ageing_connection_and_waits_for_the_successor_of_an_old_one() {
    let mut link = connected_with_age_limit();
    ask(&mut link, at(100), 0, extend());
    assert!(matches!(actions(&mut link)[..], [Action::Write(0, ..)]));
    answer(&mut link, at(100), 0);

    ask(&mut link, at(101), 0, extend());
    assert!(matches!(actions(&mut link)[..], [Action::Dial, Action::Write(0, ..)]));
    answer(&mut link, at(101), 0);

    ask(&mut link, at(301), 0, extend());
    assert_eq!(actions(&mut link), []);

    // The locks are not told of a renewal that finds the same server.
    link.handle_connected(at(302), 1, PEER);
    assert!(matches!(actions(&mut link)[..], [Action::Dial, Action::Write(1, ..)]));
    answer(&mut link, at(302), 1);

    // The age counts from the start of the dial, and not from its end.
    ask(&mut link, at(402), 0, extend());
    assert_eq!(actions(&mut link), []);
}

#[test]
fn a_failed_renewal_fails_the_rounds_of_an_election_but_no_release_or_plain_lock() {
    let mut link = connected_with_age_limit();
    ask(&mut link, at(400), 0, extend());
    link.handle_dial_failed(at(401), Kind::Auth);
    ask(&mut link, at(402), 0, Operation::Check { quarantine: TIMEOUT });
    let outcome = |action| if let Action::Reply(reply, ()) = action { Some(reply.outcome) } else { None };
    let outcomes: Vec<_> = actions(&mut link).into_iter().filter_map(outcome).collect();
    assert_eq!(outcomes, [Outcome::Failed(Kind::Auth), Outcome::Failed(Kind::Auth)]);

    let owner = Owner::found("a:1");
    let plain = Plain { key: "key".into(), value: owner.clone(), step: Step::Acquire { ttl: TIMEOUT } };
    ask(&mut link, at(500), 0, Operation::Plain(plain));
    ask(&mut link, at(500), 0, Operation::Release { owner, token: 1, ended: Ended::Released, successor: None });
    assert!(matches!(actions(&mut link)[..], [Action::Write(0, ..), Action::Write(0, ..)]));
}

/// Returns a link whose connection was dialled at time 0, and takes acquires and extends for 300 ms.
fn connected_with_age_limit() -> Link<()> {
    let mut link = connected();
    link.limit_age(0, Duration::from_millis(300));
    actions(&mut link);
    link
}

fn extend() -> Operation {
    Operation::Extend(Claim { owner: Owner::found("a:1"), ttl: TIMEOUT, token: 1, quarantine: TIMEOUT })
}

/// Answers the oldest request on a connection, and discards the reply.
fn answer(link: &mut Link<()>, now: Moment, id: ConnectionId) {
    link.handle_answer(now, id, Response::Done(Outcome::Unsent), true);
    actions(link);
}

fn actions(link: &mut Link<()>) -> Vec<Action<()>> {
    std::iter::from_fn(|| link.poll_action()).collect()
}

fn at(ms: u64) -> Moment {
    Moment::from_micros(ms * 1000)
}

fn connected() -> Link<()> {
    let mut link = Link::new(0, TIMEOUT);
    link.handle_connected(at(0), 0, PEER);
    link.set_live(at(0), 0, Some(1));
    link
}

fn ask(link: &mut Link<()>, now: Moment, lock: usize, what: Operation) {
    link.ask(now, Pending::new(now, lock, NodeRequest { attempt: 1, round: 1, what }, now + TIMEOUT, ()));
}

fn writes(link: &mut Link<()>) -> Vec<ConnectionId> {
    let written_to = |action| if let Action::Write(id, ..) = action { Some(id) } else { None };
    std::iter::from_fn(|| link.poll_action()).filter_map(written_to).collect()
}
