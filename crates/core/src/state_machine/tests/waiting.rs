//! A standby's wait for a quorum: reconnects, distant nodes, repeated releases and repeated data loss.

use super::*;

fn connects(harness: &mut Harness, node: NodeIndex) {
    let run = RunId(harness.runs[node]);
    harness.core.handle_node(harness.now, &NodeEvent::Up { node, run, replid: run.0, evicts: false });
    harness.collect();
}

#[test]
fn a_node_that_reconnects_is_checked_at_once_if_a_quorum_needs_its_vote() {
    for is_needed in [true, false] {
        let mut harness = Harness::new(false);
        harness.advance_round_trip();
        harness.fails(2, Kind::Connect);
        harness.responds(0, Verdict::Seen, held_by_rival(900));
        if is_needed {
            harness.responds(1, Verdict::Free, in_quarantine(900));
        } else {
            harness.responds(1, Verdict::Seen, held_by_rival(900));
        }
        connects(&mut harness, 2);
        harness.sleep(ms(1));
        assert_eq!(harness.rounds(Op::Check), 1 + usize::from(is_needed));
    }
}

#[test]
fn a_connection_that_a_lock_check_opened_does_not_start_the_next_check() {
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    harness.responds(0, Verdict::Seen, held_by_rival(900));
    harness.responds(1, Verdict::Seen, |answer| answer.left = None);
    harness.sleep(ms(3));
    assert!(matches!(harness.core.phase, Phase::Waiting { .. }), "the check ends without the third node");
    connects(&mut harness, 2);
    harness.sleep(ms(1));
    assert_eq!(harness.rounds(Op::Check), 1);
}

#[test]
fn the_replacement_of_an_idle_connection_does_not_start_a_lock_check() {
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    (0..3).for_each(|node| harness.responds(node, Verdict::Free, in_quarantine(900)));
    connects(&mut harness, 2);
    harness.sleep(ms(1));
    assert_eq!(harness.rounds(Op::Check), 1);
}

#[test]
fn a_lock_check_waits_for_a_distant_node_while_others_are_in_quarantine() {
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    harness.responds(0, Verdict::Free, in_quarantine(200));
    harness.responds(1, Verdict::Free, in_quarantine(1000));
    harness.sleep(ms(30));
    harness.responds(2, Verdict::Free, |_| {});
    assert!(harness.wait() <= ms(171), "a quorum is free after the shorter quarantine: {:?}", harness.wait());
}

#[test]
fn a_lock_check_waits_for_a_distant_node_if_one_key_lasts_longer_than_another() {
    let mut harness = Harness::new(false);
    harness.advance_round_trip();
    harness.responds(0, Verdict::Seen, held_by_rival(1000));
    harness.responds(1, Verdict::Seen, held_by_rival(200));
    harness.sleep(ms(30));
    harness.responds(2, Verdict::Seen, held_by_rival(170));
    assert!(harness.wait() <= ms(171), "a quorum is free when the shorter keys expire: {:?}", harness.wait());
}

#[test]
fn a_release_is_repeated_until_a_quorum_has_confirmed_it() {
    let mut harness = Harness::new(false).lead();
    let owner = harness.claim(0).owner;
    let held = |answer: &mut Answer| (answer.owner, answer.left) = (Some(owner.clone()), Some(ms(1000)));
    harness.sleep(ms(1000));
    for (is_confirmed, releases) in [(false, 2), (true, 3), (false, 3)] {
        harness.sleep_until_check();
        harness.all_report(held);
        assert_eq!(harness.rounds(Op::Release), releases);
        for node in (0..2).filter(|_| is_confirmed) {
            let outcome = Outcome::Released { deleted: true, time_us: TIME_0 };
            harness.reply_to(node, &harness.last(node), outcome, harness.now);
        }
    }
}

#[test]
fn rule_21_the_loss_of_a_foreign_key_is_reported_with_its_wait_even_in_quarantine() {
    for was_quarantined in [false, true] {
        let mut harness = Harness::new(false);
        harness.all_report(|answer| {
            (answer.owner, answer.left) = (Some(Owner::found("x")), Some(ms(3_600_000)));
            answer.quarantined = was_quarantined;
        });
        harness.sleep_until_check();
        harness.advance_round_trip();
        harness.events.clear();
        (0..3).for_each(|node| harness.responds(node, Verdict::Free, in_quarantine(1100)));
        assert!(harness.events.contains(&Event::NodeQuarantined { node: 0, left: ms(11_000) }), "{:?}", harness.events);
        let reason = harness.core.leadership().reason(harness.now);
        assert!(reason.contains("in quarantine for 11.0 s more"), "{reason}");
    }
}

#[test]
fn rule_21_a_foreign_key_that_is_unlocked_during_a_quarantine_does_not_prolong_it() {
    let mut harness = Harness::new(false);
    harness.all_report(|answer| {
        (answer.owner, answer.left, answer.quarantined) = (Some(Owner::found("x")), Some(ms(3_600_000)), true);
    });
    let ends = harness.now + ms(1100);
    harness.sleep_until_check();
    harness.advance_round_trip();
    let left = ends.since(harness.now);
    (0..3).for_each(|node| {
        harness.responds(node, Verdict::Free, |answer| (answer.quarantined, answer.left) = (true, Some(left)))
    });
    assert_eq!(harness.core.leadership().quarantine_left(harness.now), Some(left));
}
