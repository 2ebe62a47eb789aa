//! The machine's decisions, as tables of observations and the second at which the leader steps down.

use std::net::SocketAddr;

use super::*;
use crate::program::app_health::cause::Refused;
use crate::program::app_health::presence::Presence;
use crate::program::app_health::{Check, Probe};
use crate::program::proxy::{AppState, Port, Protocol};
use redleader_core::event::StepDown::{AppUnhealthy, HookFailed};

const APP: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 8080);

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn at(second: u64, token: Option<Token>) -> Situation {
    Situation { now: Moment::default() + seconds(second), token, is_ending: false }
}

fn probe() -> Option<Probe> {
    Some(Probe::plain(Check::File("/ready".into())))
}

fn sidecar() -> WatchedApp {
    WatchedApp {
        ports: vec![Port { protocol: Protocol::Http, address: None, number: 9080, app: APP }],
        startup_check: None,
        liveness_check: None,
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

/// Returns the observation that a letter of a script stands for.
fn observation(letter: char) -> Observation {
    let refused = |on_localhost| Err(Cause::Refused(Refused { addresses: vec![APP], on_localhost }));
    match letter {
        'S' => Observation::Started,
        'o' => Observation::Startup(Ok(())),
        'r' => Observation::Startup(refused(None)),
        'h' => Observation::Startup(refused(Some(APP))),
        'c' => Observation::Startup(Err(Cause::StartupCheck("status 503".to_owned()))),
        'C' => Observation::PortsClosed,
        'X' => Observation::Exited,
        'F' => Observation::Outcome(Err(73)),
        '+' => Observation::Liveness(Ok(())),
        '-' => Observation::Liveness(Err("status 500".to_owned())),
        'P' => Observation::Presence(Presence::Present),
        'D' => Observation::Presence(Presence::Closed),
        _ => Observation::Nothing,
    }
}

/// Runs a leader for 200 s. Each word of the script has the observations of one second, and the last word repeats.
/// Returns the second and the reason of each request to step down.
fn step_downs(app: WatchedApp, script: &str) -> Vec<(u64, StepDown)> {
    let mut machine = Machine::new(app, None, Moment::default());
    let words: Vec<&str> = script.split(' ').collect();
    let mut found = Vec::new();
    for (second, word) in (0..200).zip(words.iter().chain(std::iter::repeat(words.last().unwrap()))) {
        for action in word.chars().flat_map(|letter| machine.handle(observation(letter), at(second, Some(1)))) {
            if let Action::Request(Request::Resign { reason, .. }) = action {
                found.push((second, reason));
            }
        }
    }
    found
}

#[test]
fn a_leader_steps_down_once_if_its_app_does_not_start_or_dies() {
    let checked = |app| WatchedApp { startup_check: probe(), ..app };
    let undetected = WatchedApp { steps_down_if_dead: false, ..sidecar() };
    for (case, app, script, expected) in [
        ("serves", sidecar(), "So .", None),
        ("never opens its port", sidecar(), "Sr r", Some((60, AppUnhealthy))),
        ("listens on localhost", sidecar(), "Sh h", Some((3, AppUnhealthy))),
        ("dies", sidecar(), "So Cr r", Some((4, AppUnhealthy))),
        ("is back in time", sidecar(), "So Cr r r o .", None),
        ("dies, and detection sees that too", sidecar(), "PSo CrD rD", Some((3, AppUnhealthy))),
        ("dies with detection off", undetected, "So Cr r", None),
        ("restarts, and fails its check", checked(sidecar()), "So Cr c", Some((61, HookFailed))),
        ("CMD never opens its port", wrapper(), "Sr r", None),
        ("CMD initialises on localhost", wrapper(), "Sh h", None),
        ("CMD never passes its check", checked(wrapper()), "Sr c", Some((60, HookFailed))),
        (
            "CMD has a longer budget",
            WatchedApp { start_budget: seconds(90), ..checked(wrapper()) },
            "S c",
            Some((90, HookFailed)),
        ),
        ("CMD keeps exiting before it serves", checked(wrapper()), "Sr XSr", Some((60, HookFailed))),
        ("CMD closes its port and stays", wrapper(), "So Cr r", Some((11, AppUnhealthy))),
        ("CMD closes its port and exits", wrapper(), "So Cr r r r r r X Sr o .", None),
    ] {
        assert_eq!(step_downs(app, script), Vec::from_iter(expected), "{case}");
    }
}

#[test]
fn liveness_failures_count_once_the_app_has_started() {
    let live = || WatchedApp { liveness_check: probe(), ..wrapper() };
    let delayed = probe().map(|probe| Probe { initial_delay: seconds(20), ..probe });
    for (case, app, script, expected) in [
        ("passes", live(), "So +", None),
        ("fails one check fewer than the threshold", live(), "So + - - + - - +", None),
        ("hangs", live(), "So + -", Some(4)),
        ("never passes", live(), "So -", Some(62)),
        ("hangs after its startup check", WatchedApp { startup_check: probe(), ..live() }, "So -", Some(3)),
        ("hangs in its initial delay", WatchedApp { liveness_check: delayed, ..live() }, "So + -", Some(22)),
        ("restarts, and has its budget again", live(), "So + - - XSo -", Some(66)),
    ] {
        assert_eq!(step_downs(app, script), Vec::from_iter(expected.map(|at| (at, AppUnhealthy))), "{case}");
    }
}

#[test]
fn detection_ends_a_leadership_early_only_if_the_app_has_disappeared() {
    use Presence::*;
    for (as_standby, as_leader, expected) in [
        (Unknown, Unknown, vec![]),
        (Closed, Present, vec![]),
        (Closed, Closed, vec![]),
        (Present, Unready, vec![]),
        (Present, Closed, vec![3]),
        (Present, Unknown, vec![3]),
        (Present, Incomplete, vec![3]),
        (Present, Absent, vec![3]),
    ] {
        let mut machine = Machine::new(WatchedApp { ports: Vec::new(), ..sidecar() }, None, Moment::default());
        machine.handle(Observation::Presence(as_standby), at(0, None));
        let deposes = |it: &Action| matches!(it, Action::Request(Request::Resign { .. } | Request::Health(false)));
        let mut observe = |second| machine.handle(Observation::Presence(as_leader), at(second, Some(1)));
        let found: Vec<u64> = (1..200).filter(|second| observe(*second).iter().any(deposes)).collect();
        assert_eq!(found, expected, "{as_standby:?}, then {as_leader:?}");
    }
}

#[test]
fn a_terminating_sidecar_keeps_the_lock_after_its_app_has_gone() {
    let mut machine = Machine::new(sidecar(), None, Moment::default());
    for (second, letter) in (0..).zip("PSoC".chars().chain("rD".repeat(50).chars())) {
        let actions = machine.handle(observation(letter), Situation { is_ending: true, ..at(second, Some(1)) });
        assert!(!actions.iter().any(|it| matches!(it, Action::Request(Request::Resign { .. }))), "{second}");
    }
}

#[test]
fn failures_are_counted_across_leaderships_until_the_app_recovers() {
    let mut machine = Machine::new(wrapper(), None, Moment::default());
    let exited = "CMD exited with code 73";
    for (second, token, letters, expected) in [
        (0, Some(1), "S", None),
        (1, Some(1), "XF", Some((exited.to_owned(), 1))),
        (1, None, ".", Some((format!("in its last leadership, {exited}"), 1))),
        (5, Some(3), "S", Some((format!("the app is starting; at its last failure, {exited}"), 1))),
        (6, Some(3), "o", None),
        (9, Some(3), "XF", Some((exited.to_owned(), 2))),
        (10, Some(3), "So", None),
        (70, Some(3), "XF", Some((exited.to_owned(), 1))),
        (71, None, ".", Some((format!("in its last leadership, {exited}"), 1))),
        (70 + REMEMBERED_FOR.as_secs(), None, ".", None),
    ] {
        for letter in letters.chars() {
            machine.handle(observation(letter), at(second, token));
        }
        assert_eq!(machine.explanation().map(|fault| (fault.cause, fault.failures)), expected, "{second}");
    }
}

#[test]
fn a_late_check_does_not_open_the_gate_after_cmd_has_exited() {
    let mut machine = Machine::new(WatchedApp { startup_check: probe(), ..wrapper() }, None, Moment::default());
    for (letter, is_serving) in [('S', false), ('o', true), ('C', false), ('o', true), ('X', false), ('o', false)] {
        machine.handle(observation(letter), at(0, Some(1)));
        assert_eq!(machine.app_state(Moment::default()) == Some(AppState::Serving), is_serving, "{letter}");
    }
}
