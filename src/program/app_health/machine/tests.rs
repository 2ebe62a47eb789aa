//! The machine's decisions, as tables of observations and the second at which the leader steps down.

use std::net::SocketAddr;

use super::*;
use crate::program::app_health::cause::{CheckFault, Refused};
use crate::program::app_health::presence::Presence;
use crate::program::app_health::{Check, ContainerProbes};
use crate::program::proxy::{AppState, Port, Protocol};
use Observation::{Exited, Nothing, PortsClosed, Serving, Started, StartupPassed};
use redleader_core::event::StepDown::{AppUnhealthy, HookFailed};

const APP: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 8080);

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn at(second: u64, token: Option<Token>) -> ReplicaState {
    ReplicaState { now: Moment::default() + seconds(second), token, is_draining: false, is_ending: false }
}

fn probe() -> Option<Probe> {
    Some(Probe::plain(Check::File("/ready".into())))
}

fn sidecar() -> WatchedApp {
    WatchedApp {
        ports: vec![Port { protocol: Protocol::Http, address: None, number: 9080, app: APP, is_app_ip_given: false }],
        startup_check: None,
        readiness_check: None,
        liveness_check: None,
        exits_on_failure: false,
        has_command: false,
        steps_down_if_dead: true,
        every: seconds(1),
        dead_after: seconds(3),
        grace: seconds(60),
        start_budget: seconds(60),
    }
}

fn wrapper() -> WatchedApp {
    WatchedApp { has_command: true, dead_after: seconds(10), ..sidecar() }
}

fn refused_with(on_localhost: Option<SocketAddr>) -> Observation {
    Observation::NotServing(FaultCause::Refused(Refused { addresses: vec![APP], on_localhost }))
}

fn refused() -> Observation {
    refused_with(None)
}

fn on_localhost() -> Observation {
    refused_with(Some(APP))
}

fn status_503() -> CheckFault {
    CheckFault { reason: "status 503".to_owned(), output: None }
}

fn startup_fails() -> Observation {
    Observation::NotServing(FaultCause::StartupCheck(status_503()))
}

fn readiness_fails() -> Observation {
    Observation::NotServing(FaultCause::ReadinessCheck(status_503()))
}

fn liveness_fails() -> Observation {
    Observation::Liveness(Err(status_503()))
}

const LIVENESS_PASSES: Observation = Observation::Liveness(Ok(()));
const EXIT_CODE_73: Observation = Observation::Outcome(Err(73));
const PRESENT: Observation = Observation::Presence(Presence::Present);
const CLOSED: Observation = Observation::Presence(Presence::Closed);

/// The observations from each of these seconds on. They repeat every second until the next entry.
type Script<'a> = &'a [(u64, &'a [Observation])];

/// Runs a leader for 200 s, and returns each action with its second.
fn actions(app: WatchedApp, script: Script<'_>) -> Vec<(u64, Action)> {
    let mut machine = HealthMachine::new(app, None, Moment::default());
    let mut found = Vec::new();
    for second in 0..200 {
        let (_, observations) = script.iter().rfind(|(from, _)| *from <= second).unwrap();
        for observation in *observations {
            let actions = machine.handle(observation.clone(), at(second, Some(1)));
            found.extend(actions.into_iter().map(|action| (second, action)));
        }
    }
    found
}

/// Asserts the second and the reason of the only request to step down.
#[track_caller]
fn assert_steps_down(app: WatchedApp, script: Script<'_>, expected: Option<(u64, StepDown)>) {
    let step_down = |(second, action)| {
        if let Action::Request(Request::Resign { reason, .. }) = action { Some((second, reason)) } else { None }
    };
    assert_eq!(Vec::from_iter(actions(app, script).into_iter().filter_map(step_down)), Vec::from_iter(expected));
}

fn with_startup_check(app: WatchedApp) -> WatchedApp {
    WatchedApp { startup_check: probe(), ..app }
}

fn with_readiness_check(app: WatchedApp) -> WatchedApp {
    WatchedApp { readiness_check: probe(), ..app }
}

fn with_liveness_check() -> WatchedApp {
    WatchedApp { liveness_check: probe(), ..wrapper() }
}

#[test]
fn a_sidecar_steps_down_if_its_app_does_not_start() {
    assert_steps_down(sidecar(), &[(0, &[Started, Serving]), (1, &[Nothing])], None);
    assert_steps_down(sidecar(), &[(0, &[Started, refused()]), (1, &[refused()])], Some((60, AppUnhealthy)));
    assert_steps_down(sidecar(), &[(0, &[Started, on_localhost()]), (1, &[on_localhost()])], Some((3, AppUnhealthy)));
}

#[test]
fn a_sidecar_steps_down_if_its_app_dies() {
    let dies: Script<'_> = &[(0, &[Started, Serving]), (1, &[PortsClosed, refused()]), (2, &[refused()])];
    assert_steps_down(sidecar(), dies, Some((4, AppUnhealthy)));
    assert_steps_down(WatchedApp { steps_down_if_dead: false, ..sidecar() }, dies, None);
    assert_steps_down(sidecar(), &[dies, &[(4, &[Serving]), (5, &[Nothing])]].concat(), None);

    let is_detected: Script<'_> =
        &[(0, &[PRESENT, Started, Serving]), (1, &[PortsClosed, refused(), CLOSED]), (2, &[refused(), CLOSED])];
    assert_steps_down(sidecar(), is_detected, Some((3, AppUnhealthy)));

    let restarts: Script<'_> = &[(0, &[Started, Serving]), (1, &[PortsClosed, refused()]), (2, &[startup_fails()])];
    assert_steps_down(with_startup_check(sidecar()), restarts, Some((61, HookFailed)));
}

#[test]
fn only_the_startup_check_limits_the_start_of_cmd() {
    assert_steps_down(wrapper(), &[(0, &[Started, refused()]), (1, &[refused()])], None);
    assert_steps_down(wrapper(), &[(0, &[Started, on_localhost()]), (1, &[on_localhost()])], None);

    let checked = with_startup_check(wrapper());
    let never_passes: Script<'_> = &[(0, &[Started, refused()]), (1, &[startup_fails()])];
    assert_steps_down(checked.clone(), never_passes, Some((60, HookFailed)));
    assert_steps_down(
        WatchedApp { start_budget: seconds(90), ..checked.clone() },
        never_passes,
        Some((90, HookFailed)),
    );
    let keeps_exiting: Script<'_> = &[(0, &[Started, refused()]), (1, &[Exited, Started, refused()])];
    assert_steps_down(checked, keeps_exiting, Some((60, HookFailed)));
}

#[test]
fn neither_a_readiness_check_nor_an_unopened_port_stops_a_cmd_that_has_started() {
    for app in [with_readiness_check(wrapper()), with_readiness_check(with_startup_check(wrapper()))] {
        assert_steps_down(app.clone(), &[(0, &[Started, StartupPassed]), (1, &[readiness_fails()])], None);
        assert_steps_down(app, &[(0, &[Started, StartupPassed]), (1, &[refused()])], None);
    }
}

#[test]
fn a_cmd_that_closes_its_port_gets_the_stop_timeout_to_exit() {
    let stays: Script<'_> = &[(0, &[Started, Serving]), (1, &[PortsClosed, refused()]), (2, &[refused()])];
    assert_steps_down(wrapper(), stays, Some((11, AppUnhealthy)));
    let restarts: Script<'_> = &[(7, &[Exited]), (8, &[Started, refused()]), (9, &[Serving]), (10, &[Nothing])];
    assert_steps_down(wrapper(), &[stays, restarts].concat(), None);
}

#[test]
fn liveness_failures_count_once_the_app_has_started() {
    let passes: Script<'_> = &[(0, &[Started, Serving]), (1, &[LIVENESS_PASSES])];
    assert_steps_down(with_liveness_check(), passes, None);
    let fails = [liveness_fails()];
    let hangs = [passes, &[(2, &fails)]].concat();
    assert_steps_down(with_liveness_check(), &hangs, Some((4, AppUnhealthy)));
    let recovers: Script<'_> = &[(4, &[LIVENESS_PASSES]), (5, &fails), (7, &[LIVENESS_PASSES])];
    assert_steps_down(with_liveness_check(), &[&hangs, recovers].concat(), None);
    let restarts: Script<'_> = &[(4, &[Exited, Started, Serving]), (5, &fails)];
    assert_steps_down(with_liveness_check(), &[&hangs, restarts].concat(), Some((66, AppUnhealthy)));

    let never_passes: Script<'_> = &[(0, &[Started, StartupPassed, Serving]), (1, &fails)];
    assert_steps_down(with_liveness_check(), never_passes, Some((62, AppUnhealthy)));
    assert_steps_down(with_startup_check(with_liveness_check()), never_passes, Some((3, AppUnhealthy)));
    assert_steps_down(with_readiness_check(with_liveness_check()), never_passes, Some((3, AppUnhealthy)));
}

#[test]
fn a_readiness_check_does_not_delay_the_liveness_check() {
    let app = with_readiness_check(with_liveness_check());
    let hangs: Script<'_> = &[
        (0, &[Started, StartupPassed, readiness_fails(), LIVENESS_PASSES]),
        (1, &[readiness_fails(), liveness_fails()]),
    ];
    assert_steps_down(app, hangs, Some((3, AppUnhealthy)));
}

#[test]
fn a_failing_readiness_check_is_logged_once_as_a_start_and_once_as_a_fault() {
    let script: Script<'_> = &[(0, &[Started, StartupPassed, refused()]), (1, &[readiness_fails()])];
    let cause = FaultCause::ReadinessCheck(status_503());
    let expected =
        [(1, Action::Log(HealthEvent::Starting(cause.clone()))), (60, Action::Log(HealthEvent::NotServing(cause)))];
    assert_eq!(actions(with_readiness_check(wrapper()), script)[1..], expected);
}

#[test]
fn the_cooldown_doubles_with_each_failed_liveness_check_up_to_the_app_grace() {
    let app = WatchedApp { grace: seconds(20), ..with_liveness_check() };
    let mut machine = HealthMachine::new(app, None, Moment::default());
    let mut cooldowns = Vec::new();
    for token in 1..=7 {
        for observation in [Started, Serving, LIVENESS_PASSES, liveness_fails(), liveness_fails(), liveness_fails()] {
            for action in machine.handle(observation, at(token, Some(token))) {
                if let Action::Request(Request::Resign { cooldown, .. }) = action {
                    cooldowns.push(cooldown.as_secs());
                }
            }
        }
    }
    assert_eq!(cooldowns, [1, 2, 4, 8, 16, 20, 20]);
}

#[test]
fn detection_ends_a_leadership_early_only_if_the_app_has_disappeared() {
    use Presence::*;
    for (as_standby, as_leader, expected) in [
        (Unknown, Unknown, vec![]),
        (Closed, Present, vec![]),
        (Closed, Closed, vec![]),
        (Present, KubeletProbeFailed, vec![]),
        (Present, Restarting, vec![]),
        (Present, Closed, vec![3]),
        (Present, Unknown, vec![3]),
        (Present, Incomplete, vec![3]),
        (Present, Absent, vec![3]),
    ] {
        let mut machine = HealthMachine::new(WatchedApp { ports: Vec::new(), ..sidecar() }, None, Moment::default());
        machine.handle(Observation::Presence(as_standby), at(0, None));
        let deposes = |it: &Action| matches!(it, Action::Request(Request::Resign { .. } | Request::Health(false)));
        let mut observe = |second| machine.handle(Observation::Presence(as_leader), at(second, Some(1)));
        let found: Vec<u64> = (1..200).filter(|second| observe(*second).iter().any(deposes)).collect();
        assert_eq!(found, expected, "{as_standby:?}, then {as_leader:?}");
    }
}

#[test]
fn a_terminating_sidecar_keeps_the_lock_after_its_app_has_gone() {
    let mut machine = HealthMachine::new(sidecar(), None, Moment::default());
    let gone = [refused(), CLOSED].into_iter().cycle().take(100);
    for (second, observation) in (0..).zip([PRESENT, Started, Serving, PortsClosed].into_iter().chain(gone)) {
        let actions = machine.handle(observation, ReplicaState { is_ending: true, ..at(second, Some(1)) });
        assert!(!actions.iter().any(|it| matches!(it, Action::Request(Request::Resign { .. }))), "{second}");
    }
}

#[test]
fn only_a_leading_sidecar_that_drains_outlasts_a_failing_check_that_is_no_file() {
    let command = || Check::Exec(vec!["check".to_owned()]);
    let draining = ReplicaState { is_draining: true, is_ending: true, ..at(0, Some(1)) };
    let standby = ReplicaState { token: None, ..draining };
    let deleted = ReplicaState { is_draining: false, ..draining };

    for (app, check, first, then, expected) in [
        (sidecar(), command(), draining, draining, None),
        (sidecar(), Check::parse("http://localhost/ready").unwrap(), draining, draining, None),
        (sidecar(), command(), draining, at(0, Some(1)), Some(11)),
        (sidecar(), command(), draining, standby, Some(11)),
        (sidecar(), Check::File("/ready".into()), draining, draining, Some(3)),
        (sidecar(), command(), deleted, deleted, Some(3)),
        (sidecar(), command(), standby, standby, Some(3)),
        (wrapper(), command(), draining, draining, Some(3)),
    ] {
        let ready = AppReady {
            check: Some(check),
            detect: None,
            probes: ContainerProbes::default(),
            every: app.every,
            failures: 3,
            grace: app.grace,
        };
        let mut machine = HealthMachine::new(app, Some(&ready), Moment::default());
        machine.handle(Observation::Health(Ok(())), first);

        let applied_at = (1..=20).find(|failure| {
            let actions =
                machine.handle(Observation::Health(Err(status_503())), if *failure <= 10 { first } else { then });
            actions.contains(&Action::Request(Request::Health(false)))
        });
        assert_eq!(applied_at, expected, "{ready:?}, {first:?}, then {then:?}");
    }
}

#[test]
fn failures_are_counted_across_leaderships_until_the_app_recovers() {
    let mut machine = HealthMachine::new(wrapper(), None, Moment::default());
    let exited = "CMD exited with code 73";
    for (second, token, observations, expected) in [
        (0, Some(1), vec![Started], None),
        (1, Some(1), vec![Exited, EXIT_CODE_73], Some((exited.to_owned(), 1))),
        (1, None, vec![Nothing], Some((format!("in its last leadership, {exited}"), 1))),
        (5, Some(3), vec![Started], Some((format!("the app is starting; at its last failure, {exited}"), 1))),
        (6, Some(3), vec![Serving], None),
        (9, Some(3), vec![Exited, EXIT_CODE_73], Some((exited.to_owned(), 2))),
        (10, Some(3), vec![Started, Serving], None),
        (70, Some(3), vec![Exited, EXIT_CODE_73], Some((exited.to_owned(), 1))),
        (71, None, vec![Nothing], Some((format!("in its last leadership, {exited}"), 1))),
        (70 + REMEMBERED_FOR.as_secs(), None, vec![Nothing], None),
    ] {
        for observation in observations {
            machine.handle(observation, at(second, token));
        }
        assert_eq!(
            machine.explanation(at(second, token).now).map(|fault| (fault.cause, fault.failures)),
            expected,
            "{second}"
        );
    }
}

#[test]
fn a_late_check_does_not_open_the_gate_after_cmd_has_exited() {
    let mut machine = HealthMachine::new(WatchedApp { startup_check: probe(), ..wrapper() }, None, Moment::default());
    for (observation, is_serving) in
        [(Started, false), (Serving, true), (PortsClosed, false), (Serving, true), (Exited, false), (Serving, false)]
    {
        machine.handle(observation.clone(), at(0, Some(1)));
        assert_eq!(machine.app_state(Moment::default()) == Some(AppState::Serving), is_serving, "{observation:?}");
    }
}

#[test]
fn a_wrapper_is_unready_when_its_start_is_overdue_or_repeated_but_never_as_a_standby() {
    let mut machine = HealthMachine::new(wrapper(), None, Moment::default());
    for (second, token, observations, is_unready) in [
        (0, Some(1), vec![Started, refused()], false),
        (60, Some(1), vec![refused()], true),
        (61, Some(1), vec![Exited, EXIT_CODE_73], true),
        (62, None, vec![Nothing], false),
        (70, Some(2), vec![Started, refused()], true),
        (71, Some(2), vec![Serving], false),
    ] {
        for observation in observations {
            machine.handle(observation, at(second, token));
        }
        assert_eq!(machine.unready(at(second, token)).is_some(), is_unready, "{second}");
    }
}
