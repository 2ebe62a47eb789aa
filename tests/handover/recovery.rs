//! An app with a small listen backlog, after its requests have been held or it has stalled.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use test_support::{SOON, boot_ms, figure, let_time_pass, percentile, scale};

use crate::callers::at_fixed_rate;
use crate::pod::{Pod, Template};

/// The time of a stall, and of the app's start.
const PAUSE: Duration = Duration::from_secs(2);
/// The time after the pause by which the queue must have emptied.
const RECOVERY: Duration = Duration::from_secs(10);
/// The kernel repeats a dropped SYN after this time, so a longer latency means that requests still queue.
const SYN_TIMEOUT_MS: f64 = 1000.0;

/// An app, and the rate of requests that uses half of its capacity.
#[derive(Clone, Copy)]
struct Workload {
    app_env: &'static [(&'static str, &'static str)],
    per_second: u64,
}

/// A busy CI host has less CPU time for the overhead of each request.
const SLOW: Workload =
    Workload { app_env: &[("BACKLOG", "5"), ("WORK_MS", "24"), ("OPEN_MS", "2000")], per_second: 20 };
const FAST: [Workload; 3] = [
    Workload { app_env: &[("BACKLOG", "5"), ("WORK_MS", "2"), ("OPEN_MS", "2000")], per_second: 200 },
    Workload { app_env: &[("BACKLOG", "50"), ("WORK_MS", "2"), ("OPEN_MS", "2000")], per_second: 200 },
    Workload { app_env: &[("BACKLOG", "128"), ("WORK_MS", "2"), ("OPEN_MS", "2000")], per_second: 200 },
];

fn stall(leader: &Pod) {
    let pid = leader.sidecar.logged("program started").pop().unwrap().number("pid").unwrap();
    let app = Pid::from_raw(pid.try_into().unwrap()).unwrap();
    kill_process(app, Signal::STOP).unwrap();
    let_time_pass("the app stalls", PAUSE);
    kill_process(app, Signal::CONT).unwrap();
}

/// The result of one disturbance under load.
struct Recovery {
    failed: usize,
    /// The median latency of the requests that were sent after [`RECOVERY`], in milliseconds.
    latency: f64,
    text: String,
}

fn measure(addresses: &[String], workload: Workload, disturb: impl FnOnce()) -> Recovery {
    let callers = at_fixed_rate(addresses, workload.per_second);
    disturb();
    let resumed = boot_ms();
    let_time_pass("the app catches up, and then runs for a second", RECOVERY + Duration::from_secs(1));
    let calls = callers.finish();
    let late = calls.0.iter().filter(|call| call.sent >= resumed + RECOVERY.as_millis() as u64);
    let latency = percentile(&late.map(|call| (call.ended - call.sent) as f64).collect::<Vec<_>>(), 50).unwrap();
    let last_slow = calls.0.iter().filter(|call| call.ended - call.sent > 100).map(|call| call.sent).max();
    let text = format!(
        "{} of {} failed; longest wait {} ms; last request above 100 ms sent {} ms after the pause; \
         then p50 {latency} ms",
        calls.failed(),
        calls.0.len(),
        calls.longest_wait(),
        last_slow.unwrap_or(resumed).saturating_sub(resumed),
    );
    Recovery { failed: calls.failed(), latency, text }
}

fn assert_recovers(protocol: &'static str) {
    for workload in scale().pick(&[SLOW][..], &FAST) {
        let app_env = workload.app_env;
        let template = Template { app: "backlog.py", protocol: Some(protocol), app_env, ..Template::LONG_TTL };
        let (_nodes, [a, b]) = template.pair_of(Template::start_wrapper);
        a.sidecar.wait_for_message("app serving", 1, SOON);
        let name = |what| format!("backlog {}, {} requests a second, {what}", app_env[0].1, workload.per_second);
        if scale().pick(false, protocol == "http") {
            figure(
                &name("a stall without the proxy".to_owned()),
                &measure(&[a.app_address()], *workload, || stall(&a)).text,
            );
        }
        let hand_over = || {
            a.resign();
            b.sidecar.wait_for_message("app serving", 1, SOON);
        };
        let both = [a.address(), b.address()];
        let results = [
            ("a stall", measure(&both, *workload, || stall(&a))),
            ("a handover", measure(&both, *workload, hand_over)),
        ];
        for (what, Recovery { failed, latency, text }) in results {
            figure(&name(format!("{what}, on `{protocol}` through the leader and a standby")), &text);
            assert!(failed == 0 && latency < SYN_TIMEOUT_MS, "{what}: {text}");
        }
    }
}

#[test]
#[ignore = "needs python"]
fn an_app_with_a_small_backlog_recovers_on_an_http_port() {
    assert_recovers("http");
}

#[test]
#[ignore = "needs python"]
fn an_app_with_a_small_backlog_recovers_on_a_tcp_port() {
    assert_recovers("tcp");
}
