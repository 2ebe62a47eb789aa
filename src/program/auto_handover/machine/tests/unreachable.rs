//! Tests of the rules for a leader whose pod is not in its Service.

use super::*;
use crate::program::kubernetes::Membership;

const NOT_READY: Exclusion = Exclusion::NotReady(String::new());

impl Replica {
    fn set_pod(&mut self, exclusion: Option<Exclusion>) {
        self.situation.pod = Some(Membership { is_ready: exclusion.is_none(), exclusion, ..Membership::default() });
        self.machine.observe(self.situation.clone());
    }

    /// Returns the seconds until it hands over as an unreachable leader.
    fn wait(&mut self) -> Option<u64> {
        let (seconds, trigger) = self.run(HOUR)?;
        assert_eq!(trigger, Trigger::Unreachable);
        Some(seconds)
    }

    fn is_suspect(&self) -> bool {
        self.machine.reachability().suspect_for_ms.is_some()
    }
}

/// Returns a leader whose pod has just left the Service.
fn excluded(exclusion: Exclusion) -> Replica {
    let mut leader = Replica::new(None, vec![old()]);
    leader.set_pod(None);
    leader.set_pod(Some(exclusion));
    leader
}

fn suspect(mut replica: ReplicaInfo, for_ms: u64) -> ReplicaInfo {
    replica.reachability.suspect_for_ms = Some(for_ms);
    replica
}

#[test]
fn only_a_pod_that_has_yet_to_become_ready_gets_the_app_grace() {
    for (exclusion, grace, expected) in [
        (NOT_READY, 60, 60),
        (NOT_READY, 8, 30),
        (Exclusion::RoleMissing, 60, 15),
        (Exclusion::LabelMissing(String::new()), 60, 15),
        (Exclusion::Terminating, 60, 15),
    ] {
        assert_eq!(excluded(exclusion.clone()).wait(), Some(15));

        let mut leader = Replica::new(None, vec![old()]);
        leader.machine.rules.app_grace = grace * SECOND;
        leader.set_pod(Some(exclusion));
        assert_eq!(leader.wait(), Some(expected));
    }
}

#[test]
fn a_break_restarts_the_time_and_a_drain_ends_it_but_a_deletion_does_not() {
    let mut leader = excluded(NOT_READY);
    assert_eq!(leader.run(14), None);
    assert!(leader.machine.fault().is_some_and(|fault| !fault.is_starting));
    leader.set_pod(None);
    assert!(matches!(leader.machine.take_events()[..], [HandoverEvent::Unreachable(_), HandoverEvent::Reachable]));
    assert_eq!(leader.machine.fault(), None);

    leader.situation.is_ending = true;
    leader.set_pod(Some(Exclusion::Terminating));
    assert_eq!(leader.wait(), Some(15));

    let mut leader = excluded(Exclusion::Deleted);
    leader.situation.is_draining = true;
    assert_eq!(leader.wait(), None);
}

#[test]
fn a_failing_app_pauses_the_time_until_the_termination_grace_period_has_passed() {
    for (finding, has_fault) in [(Finding::Missing, false), (Finding::AwaitsKubelet, false), (Finding::Unknown, true)] {
        let mut leader = excluded(NOT_READY);
        leader.run(6);
        leader.detect(Unconfirmed, finding);
        leader.situation.has_app_fault = has_fault;
        assert_eq!(leader.wait(), None);

        leader.set_pod(Some(Exclusion::Terminating));
        assert_eq!(leader.wait(), None);
        leader.set_pod(Some(Exclusion::Deleted));
        assert_eq!(leader.wait(), Some(9));
    }
}

#[test]
fn a_failure_of_the_api_server_restarts_the_time_with_a_minute_more() {
    let mut leader = excluded(NOT_READY);
    leader.run(10);
    leader.api = Err("timeout".to_owned());
    assert_eq!(leader.wait(), None);
    assert_eq!(leader.machine.fault(), None);
    leader.api = Ok(());
    assert_eq!(leader.wait(), Some(75));

    for (ago, expected) in [(59, 75), (60, 15)] {
        let mut leader = Replica::new(None, vec![old()]);
        leader.set_pod(None);
        leader.situation.api_unavailable_at = Some(leader.situation.now);
        leader.run(ago);
        leader.set_pod(Some(NOT_READY));
        assert_eq!(leader.wait(), Some(expected));
    }
}

#[test]
fn the_successor_is_fit_and_suspects_come_last() {
    use Standbys::{WithReadiness, WithoutReadiness};
    let mut unfit = unready(old());
    unfit.reachability.unfit = Some("deleted".to_owned());
    let draining = ReplicaInfo { not_campaigning: Some("draining".to_owned()), ..unready(old()) };
    for (standbys, replicas, expected) in [
        (WithReadiness, vec![unready(old())], None),
        (WithReadiness, vec![new(), old()], Some("old")),
        (WithReadiness, vec![suspect(old(), 9), new()], Some("new")),
        (WithReadiness, vec![suspect(old(), 1), suspect(new(), 9)], Some("new")),
        (WithoutReadiness, vec![unready(old())], Some("old")),
        (WithoutReadiness, vec![unfit, draining], None),
    ] {
        let mut leader = excluded(NOT_READY);
        leader.machine.rules.standbys = standbys;
        leader.list(replicas);
        assert_eq!(leader.wait(), expected.and(Some(15)));
        assert_eq!(leader.successor.as_deref(), expected);
    }
}

#[test]
fn without_a_listing_the_wait_doubles_whenever_the_lock_comes_straight_back() {
    let mut leader = excluded(Exclusion::RoleMissing);
    leader.listing = None;
    for expected in [15, 300, 600, 1200] {
        assert_eq!(leader.wait(), Some(expected));
        leader.elect();
    }

    leader.run(1);
    leader.see(other("b"));
    leader.elect();
    assert_eq!(leader.wait(), Some(150));
}

#[test]
fn a_suspect_waits_longer_unless_a_ready_standby_is_not_suspect() {
    let mut leader = excluded(Exclusion::RoleMissing);
    for (standby, expected) in [(suspect(old(), 1), 15), (suspect(old(), 1), 150), (old(), 15)] {
        leader.list(vec![standby]);
        assert_eq!(leader.wait(), Some(expected));
        leader.see(other("old"));
        leader.elect();
    }

    leader.set_pod(None);
    leader.run(149);
    assert!(leader.is_suspect());
    leader.run(1);
    assert!(!leader.is_suspect());
}

#[test]
fn a_passing_check_ends_only_the_pauses_that_no_other_rule_would_end() {
    use Finding::{AwaitsKubelet, KubeletProbeFailed, Missing, OwnProbeFailed};
    use Standbys::{Unlisted, WithReadiness};
    for (standbys, finding, exclusion, expected) in [
        (WithReadiness, Missing, Some(NOT_READY), Some(15)),
        (Unlisted, Missing, Some(NOT_READY), Some(15)),
        (Unlisted, KubeletProbeFailed, Some(NOT_READY), Some(60)),
        (WithReadiness, KubeletProbeFailed, Some(NOT_READY), None),
        (Unlisted, OwnProbeFailed, Some(NOT_READY), None),
        (Unlisted, AwaitsKubelet, Some(NOT_READY), None),
        (Unlisted, Missing, Some(Exclusion::Terminating), None),
        (Unlisted, Missing, None, None),
        (Unlisted, KubeletProbeFailed, None, None),
    ] {
        for (is_checked_sidecar, has_app_fault) in [(true, false), (true, true), (false, false)] {
            let mut leader = excluded(NOT_READY);
            leader.machine.rules = Rules { standbys, is_checked_sidecar, ..leader.machine.rules.clone() };
            leader.situation.has_app_fault = has_app_fault;
            leader.detect(Unconfirmed, finding);
            leader.set_pod(exclusion.clone());

            let expected = if is_checked_sidecar && !has_app_fault { expected } else { None };
            assert_eq!(leader.wait(), expected, "{standbys:?}, {finding:?}, {exclusion:?}");
        }
    }
}

#[test]
fn a_crash_shortens_the_wait_of_a_failing_probe_on_a_lease_but_a_recovery_does_not() {
    for (grace, then, expected) in [(60, Finding::Working, 40), (15, Finding::Working, 10), (60, Finding::Missing, 1)] {
        let mut leader = excluded(NOT_READY);
        let rules = leader.machine.rules.clone();
        leader.machine.rules =
            Rules { standbys: Standbys::Unlisted, is_checked_sidecar: true, app_grace: grace * SECOND, ..rules };
        leader.detect(ProbeFailed, Finding::KubeletProbeFailed);
        assert_eq!(leader.run(20), None);

        leader.detect(Unconfirmed, then);
        assert_eq!(leader.wait(), Some(expected));
    }
}

#[test]
fn without_the_role_in_the_selector_another_kubernetes_node_counts_for_more_than_priority() {
    let on = |node: Option<&str>, mut replica: ReplicaInfo| {
        replica.reachability.kubernetes_node = node.map(str::to_owned);
        replica
    };
    let near = || on(Some("own"), standby("near", "high", "old"));
    let far = |node| on(node, standby("far", "low", "old"));

    for (selects_role, own_node, other, expected) in [
        (false, Some("own"), far(Some("other")), "far"),
        (false, Some("own"), far(None), "far"),
        (false, Some("own"), far(Some("own")), "near"),
        (false, Some("own"), suspect(far(Some("other")), 1), "near"),
        (false, None, far(None), "near"),
        (true, Some("own"), far(Some("other")), "near"),
    ] {
        let mut leader = excluded(NOT_READY);
        leader.machine.rules.selects_role = selects_role;
        leader.situation.pod.as_mut().unwrap().kubernetes_node = own_node.map(str::to_owned);
        leader.list(vec![near(), other]);

        assert_eq!(leader.wait(), Some(15));
        assert_eq!(leader.successor.as_deref(), Some(expected));
    }
}

#[test]
fn an_unpublished_leader_that_cannot_read_its_pod_says_so_and_keeps_the_lock() {
    let in_service = Membership { is_ready: true, ..Membership::default() };
    for (pod, unpublished) in [
        (None, Some(Publication::Label)),
        (Some(in_service), Some(Publication::Condition)),
        (Some(Membership::unfit(Exclusion::RoleMissing)), Some(Publication::Label)),
        (Some(Membership::unfit(Exclusion::RoleMissing)), None),
    ] {
        let mut leader = Replica::new(None, vec![old()]);
        leader.situation.pod = pod;
        leader.situation.unpublished = unpublished;
        leader.api = Err("timeout".to_owned());
        leader.run(5);
        assert_eq!(leader.machine.unready(), None);

        assert_eq!(leader.wait(), None);
        assert_eq!(leader.machine.unready().is_some(), unpublished.is_some());
        assert_eq!(leader.machine.fault().is_some_and(|fault| !fault.is_starting), unpublished.is_some());
    }
}

#[test]
fn a_revision_stays_blocked_after_the_suspicion_has_ended() {
    for end in [None, Some(Exclusion::Deleted)] {
        let mut broken = Replica::new(Some("new"), vec![standby("twin", "high", "new"), old()]);
        broken.set_pod(Some(NOT_READY));
        assert_eq!(broken.wait(), Some(60));
        assert_eq!(broken.successor.as_deref(), Some("old"));

        for owner in ["first", "second"] {
            broken.see(other(owner));
            broken.run(1199);
            assert!(broken.is_suspect());
        }
        broken.run(1);
        assert!(!broken.is_suspect());

        let rows = |broken: &Replica| {
            vec![standby("twin", "high", "new"), ReplicaInfo { reachability: broken.machine.reachability(), ..new() }]
        };
        let mut leader = Replica::new(Some("old"), rows(&broken));
        assert_eq!(leader.run(HOUR), None);
        let events = leader.machine.take_events();
        assert!(
            matches!(&events[..], [HandoverEvent::RevisionSkipped { reason, .. }] if reason.contains("--app-grace"))
        );

        broken.set_pod(end);
        leader.list(rows(&broken));
        assert_eq!(leader.run(HOUR), Some((3, Trigger::Rollout)));
    }
}

#[test]
fn a_rollout_counts_only_the_time_in_the_service_unless_the_pod_cannot_be_read() {
    let mut leader = Replica::new(Some("new"), vec![old()]);
    leader.set_pod(Some(NOT_READY));
    assert_eq!(leader.run(50), None);
    leader.set_pod(None);
    assert_eq!(leader.run(HOUR), Some((30, Trigger::Rollout)));

    let mut leader = Replica::new(Some("old"), vec![new()]);
    leader.set_pod(Some(NOT_READY));
    leader.api = Err("403".to_owned());
    assert_eq!(leader.run(HOUR), Some((35, Trigger::Rollout)));
}

#[test]
fn three_replicas_that_never_enter_the_service_hand_over_at_most_30_times_an_hour() {
    for (exclusion, is_listed) in [(Exclusion::RoleMissing, true), (Exclusion::RoleMissing, false), (NOT_READY, true)] {
        let mut replicas = [(); 3].map(|()| Replica::new(Some("old"), vec![]));
        for replica in &mut replicas {
            replica.set_pod(Some(exclusion.clone()));
        }

        let mut leader = 0;
        let mut now = 0;
        let mut handovers = Vec::new();
        while now < 5 * HOUR {
            let standbys = [(leader + 1) % 3, (leader + 2) % 3];
            let rows = standbys.map(|at| {
                replicas[at].see(other(&now.to_string()));
                ReplicaInfo { identity: at.to_string(), reachability: replicas[at].machine.reachability(), ..old() }
            });
            replicas[leader].listing = is_listed.then(|| Listing { replicas: rows.into(), ..Listing::default() });
            replicas[leader].elect();

            let led_for = replicas[leader].wait().expect("each replica gets its turn");
            for at in standbys {
                replicas[at].run(led_for);
            }
            now += led_for;
            handovers.push(now);
            leader = replicas[leader].successor.as_ref().map_or(standbys[0], |to| to.parse().unwrap());
        }

        let in_an_hour = |from: &u64| handovers.iter().filter(|at| (*from..from + HOUR).contains(at)).count();
        let most = handovers.iter().map(in_an_hour).max().unwrap();
        println!("{exclusion:?}: at most {most} handovers in an hour");
        assert!(most <= 30, "{handovers:?}");
    }
}

#[test]
fn a_confirmed_exclusion_makes_a_leader_unready_but_suspicion_alone_does_not() {
    let mut replica = excluded(Exclusion::RoleMissing);
    assert_eq!(replica.machine.unready(), None);
    replica.run(5);
    assert_eq!(replica.machine.unready(), Some(Exclusion::RoleMissing.to_string()));

    replica.wait();
    assert!(replica.is_suspect() && replica.machine.unready().is_none());
    replica.elect();
    assert!(replica.machine.unready().is_some());
}

#[test]
fn an_unfit_standby_is_unready_unless_it_shuts_down() {
    for (exclusion, is_draining, expected) in [
        (NOT_READY, false, true),
        (NOT_READY, true, false),
        (Exclusion::Terminating, false, false),
        (Exclusion::Deleted, true, true),
    ] {
        let mut replica = Replica::new(None, Vec::new());
        replica.situation.pod = Some(Membership::unfit(exclusion));
        replica.situation.is_draining = is_draining;
        replica.see(other("b"));
        assert_eq!(replica.machine.unready().is_some(), expected);
    }
}
