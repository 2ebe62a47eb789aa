//! The clock measurements of `doctor`, on servers with shifted wall clocks, and over slow or lossy links.

use std::process::Command;
use std::time::Duration;

use serde_json::Value as Json;

use crate::tools::doctor::{Found, doctor, name, server};
use test_support::{
    BRIEF, Direction, Flavour, Mode, Process, Proxy, Server, ServerOptions, ShiftedClock, binary, eventually, figure,
    wait_until,
};

const LOCK: &str = "job";

/// Starts three servers, of which the last uses `clock`.
fn servers_with_clock(clock: &ShiftedClock) -> (Vec<Server>, Vec<String>) {
    let shifted = Server::start(Flavour::Redis70, ServerOptions::new().clock(clock));
    let servers = vec![server(&[]), server(&[]), shifted];
    let urls = servers.iter().map(Server::url).collect();
    (servers, urls)
}

#[test]
#[ignore = "needs clock-shim"]
fn a_wrong_clock_is_measured_and_reported() {
    let clock = ShiftedClock::new(0, 0);
    let (servers, urls) = servers_with_clock(&clock);
    let shifted = name(&servers[2]);
    for (offset, severity, problem, words) in [
        (700_000_i32, "warning", "clock-offset", "off the median of all nodes, more than 500ms"),
        (-10_000_000, "refused", "clock", "off the median of all nodes, more than 4.4s"),
    ] {
        clock.set(i64::from(offset), 0);
        let found = eventually("the server has the new clock", BRIEF, || {
            let found = Found::on(&urls, &["--for", "300ms"]);
            let measured = found.json["nodes"][2]["clockOffsetMs"].as_f64().unwrap();
            ((measured - f64::from(offset) / 1000.0).abs() < 100.0).then_some(found)
        });
        let node = &found.json["nodes"][2];
        let (measured, error) = (node["clockOffsetMs"].as_f64().unwrap(), node["clockOffsetErrorMs"].as_f64().unwrap());
        figure(
            "doctor: clock offset",
            &format!("{} ms set, {measured:.3} ms measured, +/- {error:.3} ms", offset / 1000),
        );
        found.assert(severity, problem, &[&shifted], words);
        assert!(found.text.contains(if offset > 0 { "clock is +" } else { "clock is -" }), "{}", found.text);
    }
    // For a short quarantine, the limit is an eighth of it.
    clock.set(400_000, 0);
    let found = Found::on(&urls, &["--for", "300ms", "--ttl", "2s", "--node-timeout", "500ms"]);
    found.assert("warning", "clock-offset", &[&shifted], "more than 275ms");
}

#[test]
#[ignore = "needs clock-shim"]
fn a_clock_that_is_2_percent_fast_is_measured_and_warned_about() {
    let clock = ShiftedClock::new(-250_000, 20_000);
    let (servers, urls) = servers_with_clock(&clock);
    let found = Found::on(&urls, &["--for", "2s", "--clock-margin", "4%"]);
    for (index, expected) in [(0, 0.0), (1, 0.0), (2, 2.0)] {
        let node = &found.json["nodes"][index];
        let rate = node["clockRatePercent"].as_f64().unwrap();
        let error = node["clockRateErrorPercent"].as_f64().unwrap();
        figure("doctor: clock rate", &format!("{expected} % set, {rate:.4} % measured over 2 s, +/- {error:.4} %"));
        assert!((rate - expected).abs() < 0.02 + error, "{node}");
    }
    let words = "%, more than 1.00 % (margin/4)";
    let finding = found.assert("warning", "clock-rate", &[&name(&servers[2])], words);
    assert_eq!(finding["remedy"], "check the clock of that host, or raise --clock-margin on all replicas");
    // Within a quarter of the default margin there is no warning.
    let found = Found::on(&urls, &["--for", "1s"]);
    found.assert_none("clock-rate");
}

#[test]
#[ignore = "needs clock-shim"]
fn a_clock_that_steps_during_the_measurement_is_reported() {
    let clock = ShiftedClock::new(0, 0);
    let (servers, urls) = servers_with_clock(&clock);
    let mut command = Command::new(binary());
    command.args(["doctor", "--lock", LOCK, "--redis", &urls.join(","), "--for", "2s", "--output", "json"]);
    let monitor = servers[2].monitor();
    let process = Process::start("doctor", command);
    wait_until("doctor measures the clock", BRIEF, || {
        monitor.requests().iter().filter(|line| line.name == "TIME").count() > 3
    });
    clock.step_to(Duration::from_secs(3));
    assert_eq!(process.wait_exit(BRIEF), 1);
    let line = eventually("doctor prints its report", BRIEF, || process.stdout().first().cloned());
    let page: Json = serde_json::from_str(&line.text).unwrap();
    let finding = page["findings"].as_array().unwrap().iter().find(|finding| finding["problem"] == "clock-step");
    let finding = finding.unwrap_or_else(|| panic!("{page}"));
    assert_eq!((&finding["severity"], &finding["nodes"][0]), (&"warning".into(), &name(&servers[2]).into()));
    let step = page["nodes"][2]["clockStepMs"].as_f64().unwrap();
    assert!((2900.0..3100.0).contains(&step), "{step}");
    assert!(page["nodes"][0]["clockStepMs"].is_null());
}

/// The bytes of the command TIME, which differ from its name inside a script.
const TIME: &[u8] = b"\r\nTIME\r\n";

/// Runs `doctor` on the node behind `link`, and returns its JSON report.
fn report_over(link: &Proxy, args: &[&str]) -> Json {
    let output = doctor(&[link.url()], &[args, &["--output", "json"]].concat());
    serde_json::from_str(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"))
}

fn finding<'a>(report: &'a Json, problem: &str) -> Option<&'a Json> {
    report["findings"].as_array().unwrap().iter().find(|finding| finding["problem"] == problem)
}

/// Asserts that the report warns of a late reply, and still has the node's facts and clock.
#[track_caller]
fn assert_only_warns(report: &Json) {
    assert_eq!(report["refused"], false, "{report}");
    assert!(report["nodes"][0]["server"].is_string(), "{report}");
    assert!(report["nodes"][0]["clockOffsetMs"].is_number(), "{report}");

    let late = finding(report, "late-reply").unwrap_or_else(|| panic!("{report}"));
    assert!(late["what"].as_str().unwrap().contains("the node timeout of 300ms"), "{late}");
    assert!(late["remedy"].as_str().unwrap().contains("--node-timeout"), "{late}");
}

#[test]
#[ignore = "needs redis"]
fn the_measurement_ends_on_time_over_a_slow_link() {
    let server = server(&[]);
    let link = Proxy::start(&server.address());
    link.delay(Duration::from_millis(50));

    let report = report_over(&link, &["--for", "500ms"]);

    // With round trips of 100 ms, at most six readings can begin in that time.
    let readings = link.count("TIME");
    assert!((1..=6).contains(&readings), "{readings} readings");
    assert_eq!(finding(&report, "late-reply"), None);
}

#[test]
#[ignore = "needs redis"]
fn a_late_reply_is_a_warning_and_the_measurement_continues() {
    let server = server(&[]);
    let link = Proxy::start(&server.address());
    let first_reading = link.hold(Direction::Request, TIME);

    let report = std::thread::scope(|scope| {
        let running = scope.spawn(|| report_over(&link, &["--for", "2s", "--node-timeout", "300ms"]));
        first_reading.caught(BRIEF);
        server.cli(&["CLIENT", "PAUSE", "500"]);
        first_reading.release();
        running.join().unwrap()
    });

    assert_only_warns(&report);
}

#[test]
#[ignore = "needs redis"]
fn a_lost_request_is_a_warning_if_a_new_connection_works() {
    let server = server(&[]);
    let link = Proxy::start(&server.address());

    for command in [TIME, b"\r\nSUBSCRIBE\r\n"] {
        let lost = link.hold(Direction::Request, command);
        let report = report_over(&link, &["--node-timeout", "300ms", "--connect-timeout", "700ms"]);
        lost.release();

        assert_only_warns(&report);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_node_that_stops_answering_during_the_measurement_is_an_error() {
    let server = server(&[]);
    let link = Proxy::start(&server.address());
    let args = ["--for", "30s", "--node-timeout", "300ms", "--connect-timeout", "700ms"];

    let report = std::thread::scope(|scope| {
        let running = scope.spawn(|| report_over(&link, &args));
        wait_until("doctor measures the clock", BRIEF, || link.count("TIME") > 0);
        link.set(Mode::Blackhole);
        running.join().unwrap()
    });

    let timeout = finding(&report, "timeout").unwrap_or_else(|| panic!("{report}"));
    assert_eq!(timeout["severity"], "refused");
    assert!(timeout["what"].as_str().unwrap().contains("node timeout"), "{timeout}");
}
