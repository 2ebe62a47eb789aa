//! Tests that a replica which has yielded, or is idle, campaigns last.

use super::health::{World, run_for};
use super::*;
use crate::leadership::StandBack;
use crate::request::{LOWEST_PRIORITY_FOR, Readiness};

fn leads(harness: &Harness) -> bool {
    harness.core.belief().is_some()
}

fn yielded() -> Harness {
    let mut harness = Harness::new(false);
    run_for(&mut harness, World::Empty, ms(100));
    assert!(leads(&harness));
    harness.request(&Request::Yield { to: None });
    harness
}

#[track_caller]
fn assert_leads_soon_after(harness: &mut Harness, wait: Duration) {
    run_for(harness, World::Empty, wait);
    assert!(!leads(harness));
    run_for(harness, World::Empty, ms(240));
    assert!(leads(harness));
    assert_eq!(harness.core.cooldown_at(harness.now), None);
}

#[test]
fn a_yielded_replica_leads_again_if_the_lock_stays_free() {
    let mut harness = yielded();
    harness.core.handle_wake(harness.now);
    assert_leads_soon_after(&mut harness, ms(500));
}

#[test]
fn without_notifications_a_yielded_replica_waits_one_check_interval() {
    assert_leads_soon_after(&mut yielded(), ms(1100));
}

#[test]
fn a_yielded_replica_goes_before_one_that_yielded_later() {
    let mut harness = yielded();
    run_for(&mut harness, World::Held, ms(200));
    harness.core.handle_wake(harness.now);
    assert_leads_soon_after(&mut harness, ms(250));
}

#[test]
fn a_yield_counts_from_the_end_of_the_step_down_and_only_a_yield_does() {
    let resign = Request::Resign { reason: StepDown::Resign, cooldown: Duration::ZERO };
    for (request, expected) in
        [(Request::Yield { to: None }, Some(StandBack::Aside(LOWEST_PRIORITY_FOR))), (resign, None)]
    {
        let mut harness = Harness::new(true).lead();
        harness.request(&request);
        harness.sleep(ms(100));
        harness.request(&Request::WorkStopped(harness.core.work().unwrap()));
        assert_eq!(harness.core.cooldown_at(harness.now), expected, "{request:?}");
    }
}

#[test]
fn a_standby_ignores_a_yield_request() {
    let mut harness = Harness::new(false);
    harness.request(&Request::Yield { to: None });
    assert_leads_soon_after(&mut harness, Duration::ZERO);
}

#[test]
fn an_idle_replica_goes_after_one_that_has_yielded() {
    let mut harness = Harness::new(false);
    harness.request(&Request::Readiness(Readiness::NotReady));
    harness.core.handle_wake(harness.now);
    assert_leads_soon_after(&mut harness, ms(750));
}

#[test]
fn an_idle_replica_stops_waiting_when_it_has_work() {
    let mut harness = Harness::new(false);
    harness.request(&Request::Readiness(Readiness::NotReady));
    run_for(&mut harness, World::Empty, ms(200));
    harness.request(&Request::Readiness(Readiness::Ready));
    assert_leads_soon_after(&mut harness, Duration::ZERO);
}

#[test]
fn the_target_of_a_handover_does_not_wait_its_turn() {
    // A suspect or unfit sidecar is idle too. Either wait would outlast the reservation.
    let mut idle = Harness::new(false);
    idle.request(&Request::Readiness(Readiness::NotReady));

    for (row, mut standby) in [("idle", idle), ("yielded", yielded())] {
        standby.sleep_until_check();

        for (target, campaigns) in [("me", true), ("rival", false)] {
            let mut harness = standby.clone();
            harness.advance_round_trip();
            for node in 0..2 {
                harness.responds(node, Verdict::Seen, |answer| {
                    answer.owner = Some(Owner::reserved_for(&Identity::parse(target).unwrap()));
                    answer.left = Some(ms(500));
                });
            }
            assert_eq!(harness.core.live_attempt().is_some(), campaigns, "{row}, reserved for {target}");
        }
    }
}
