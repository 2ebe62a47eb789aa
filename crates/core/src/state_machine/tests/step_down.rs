//! Tests the start and the release of a step-down, which is final once a reader can have seen it (rules 12 and 27).

use super::*;
use crate::promise::{MAX_WITHDRAWABLE, PromiseId};
use crate::reply::Token;

/// Returns a leader that was paused during an extend, until its work had to stop.
fn paused_leader() -> Harness {
    let mut harness = Harness::new(true).lead();
    let work_until = harness.core.belief().unwrap().work_until;
    harness.sleep(work_until.since(harness.now) - ms(1));
    harness.now = work_until;
    harness
}

fn reason(harness: &Harness) -> Option<StepDown> {
    harness.core.belief().unwrap().over(harness.now)
}

#[test]
fn a_reply_that_is_read_after_the_work_had_to_stop_does_not_restore_the_leadership() {
    for guarded in [false, true] {
        let mut harness = Harness::new(guarded).lead();
        let work_until = harness.core.belief().unwrap().work_until;
        harness.sleep(work_until.since(harness.now) - ms(1));
        harness.responds(0, Verdict::Extended, |_| {});
        harness.now = work_until;
        assert_eq!(reason(&harness), Some(StepDown::RenewTimeout));
        harness.responds(1, Verdict::Extended, |_| {});
        assert_eq!(reason(&harness), Some(StepDown::RenewTimeout));
    }
}

#[test]
fn a_request_after_the_work_had_to_stop_does_not_make_the_step_down_voluntary() {
    for request in [Request::Shutdown, Request::Yield { to: None }] {
        let mut harness = paused_leader();
        harness.request(&request);
        assert_eq!(reason(&harness), Some(StepDown::RenewTimeout), "{request:?}");
    }
}

#[test]
fn a_leader_whose_work_has_stopped_unasked_releases_the_lock() {
    let mut harness = Harness::new(true).lead();
    harness.request(&Request::WorkStopped(harness.core.work().unwrap()));
    assert_eq!(harness.ended(), Some(StepDown::RenewTimeout));
    assert_eq!(harness.released().len(), 3);
}

#[test]
fn an_involuntary_resignation_ends_the_extends_of_a_voluntary_one_and_releases_nothing() {
    let mut harness = Harness::new(true).lead();
    harness.request(&Request::Resign { reason: StepDown::Resign, cooldown: Duration::ZERO });
    harness.request(&Request::Resign { reason: StepDown::RenewTimeout, cooldown: Duration::ZERO });
    let extends = harness.rounds(Op::Extend);
    let deadline = harness.core.belief().unwrap().deadline;
    harness.sleep(deadline.since(harness.now) - ms(1));
    assert_eq!(harness.rounds(Op::Extend), extends);
    assert_eq!(harness.released(), []);
}

#[test]
fn a_leader_steps_down_after_exactly_the_allowed_number_of_failed_extends() {
    for allowed in 1..=3 {
        let mut config = TimingConfig::with_ttl(ms(8000));
        config.max_failed_extends = allowed;
        let mut harness = Harness::with(3, false, &config).lead();

        // No node answers, so each round times out.
        while harness.ended().is_none() {
            harness.sleep(ms(10));
        }
        assert_eq!(harness.ended(), Some(StepDown::MaxFailedExtends));
        assert_eq!(harness.rounds(Op::Extend), allowed as usize);
    }
}

#[test]
fn a_successful_extend_resets_the_count_of_failed_extends() {
    let config = TimingConfig { max_failed_extends: 2, ..TimingConfig::with_ttl(ms(8000)) };
    let mut harness = Harness::with(3, false, &config).lead();

    // The first round times out, and the second succeeds.
    while harness.rounds(Op::Extend) < 2 && harness.ended().is_none() {
        harness.sleep(ms(1));
    }
    harness.all(Verdict::Extended);

    harness.sleep(ms(8000));
    assert_eq!(harness.ended(), Some(StepDown::MaxFailedExtends));
    assert_eq!(harness.rounds(Op::Extend), 4, "two more rounds have to fail");
}

#[test]
fn a_shutdown_during_a_step_down_releases_the_lock_when_the_promised_validity_ends() {
    let config = TimingConfig { handover_delay: ms(400), ..TimingConfig::with_ttl(ms(1000)) };
    let mut harness = Harness::with(3, false, &config).lead();
    harness.core.promise(harness.now + ms(200), None);

    harness.request(&Request::Yield { to: None });
    harness.request(&Request::Shutdown);
    harness.sleep(ms(199));
    assert_eq!(harness.released(), []);
    assert!(!harness.core.is_finished(), "the process would exit without a release");

    // The longer handover delay no longer applies.
    harness.sleep(ms(1));
    assert_eq!(harness.released().len(), 3);
}

/// Returns a leader that has made these promises, with their times in milliseconds, and then resigned.
fn resigned_with(promises: &[(u64, Option<u64>)], handover_delay: Duration) -> (Harness, Token) {
    let config = TimingConfig { handover_delay, ..TimingConfig::with_ttl(ms(8000)) };
    let mut harness = Harness::with(3, false, &config).lead();
    for (time, id) in promises {
        harness.core.promise(harness.now + ms(*time), id.map(PromiseId));
    }

    let token = harness.core.belief().unwrap().token;
    harness.request(&Request::Yield { to: None });
    (harness, token)
}

#[track_caller]
fn assert_released_after(harness: &mut Harness, time: u64) {
    harness.request(&Request::Check);
    harness.sleep(ms(time - 1));
    assert_eq!(harness.released(), []);
    harness.sleep(ms(1));
    assert_eq!(harness.released().len(), 3);
}

#[test]
fn a_withdrawal_of_the_last_promise_releases_the_lock_at_once() {
    let (mut harness, token) = resigned_with(&[(400, Some(1)), (400, Some(2))], Duration::ZERO);
    assert!(harness.core.withdraw(PromiseId(1), token));
    assert!(!harness.core.withdraw(PromiseId(1), token), "a repeated withdrawal must not wake the election");
    harness.request(&Request::Check);
    assert_eq!(harness.released(), []);

    assert!(harness.core.withdraw(PromiseId(2), token));
    harness.request(&Request::Check);
    assert_eq!(harness.released().len(), 3);
}

#[test]
fn a_promise_runs_out_unless_its_own_id_and_token_withdraw_it() {
    let (mut harness, token) = resigned_with(&[(400, Some(1)), (100, Some(1))], Duration::ZERO);
    assert!(!harness.core.withdraw(PromiseId(2), token));
    assert!(!harness.core.withdraw(PromiseId(1), token - 1));
    assert_released_after(&mut harness, 400);
}

#[test]
fn a_withdrawal_leaves_a_shorter_ordinary_promise_and_the_handover_delay() {
    let (mut harness, token) = resigned_with(&[(400, Some(1)), (200, None)], Duration::ZERO);
    assert!(harness.core.withdraw(PromiseId(1), token));
    assert_released_after(&mut harness, 200);

    let (mut harness, token) = resigned_with(&[(400, Some(1))], ms(300));
    assert!(harness.core.withdraw(PromiseId(1), token));
    assert_released_after(&mut harness, 300);
}

#[test]
fn a_skipped_handover_delay_leaves_the_promises() {
    for id in [None, Some(1)] {
        let (mut harness, token) = resigned_with(&[(200, id)], ms(400));
        harness.request(&Request::SkipHandoverDelay(token));
        assert_released_after(&mut harness, 200);
    }

    let (mut harness, token) = resigned_with(&[], ms(400));
    harness.request(&Request::SkipHandoverDelay(token - 1));
    assert_released_after(&mut harness, 400);
}

#[test]
fn a_promise_beyond_the_limit_is_kept_as_an_ordinary_one() {
    let ids = 0..=MAX_WITHDRAWABLE as u64;
    let promises: Vec<_> = ids.clone().map(|id| (400, Some(id))).collect();
    let (mut harness, token) = resigned_with(&promises, Duration::ZERO);

    assert_eq!(ids.filter(|id| harness.core.withdraw(PromiseId(*id), token)).count(), MAX_WITHDRAWABLE);
    assert_released_after(&mut harness, 400);
}
