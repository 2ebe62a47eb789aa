//! A step-down is final, even if the reply that ends an outage is read just after it (protocol rule 12).

use std::time::Duration;

use test_support::wait::within;
use test_support::{
    Direction, Hold, LogLine, Port, Proxy, Replica, ReplicaOptions, SOON, Servers, TempDir, boot_ms, eventually,
    figure, get, let_time_pass, scale,
};

/// After the last successful extend, a round starts every 600 ms, and the work has to stop after 2.6 s. The last round
/// thus starts 200 ms before that time, and its replies count until 400 ms after it.
const TIMERS: [&str; 8] = ["--ttl", "4s", "--grace", "1s", "--renew-every", "600ms", "--node-timeout", "600ms"];
const GRACE_MS: u64 = 1000;

/// Three Redis nodes, each behind a fault proxy.
struct Nodes {
    servers: Servers,
    proxies: Vec<Proxy>,
    urls: Vec<String>,
}

impl Nodes {
    fn start() -> Self {
        let servers = Servers::start(3);
        let (proxies, urls) = Proxy::before(&servers);
        Self { servers, proxies, urls }
    }

    fn replica(&self) -> ReplicaOptions {
        ReplicaOptions::new("final-step-down", "a", &self.urls).args(TIMERS)
    }

    fn reject_writes(&self, rejects: bool) {
        for server in self.servers.iter().skip(1) {
            server.cli(&["CONFIG", "SET", "min-replicas-to-write", if rejects { "1" } else { "0" }]);
        }
    }

    /// Lets two nodes reject writes until the leader's last extend. The leader is paused before the replies to that
    /// extend arrive, and continues just after its work had to stop. Returns false if a host stall spoilt the timing.
    fn answer_too_late(&self, leader: &Replica) -> bool {
        leader.wait_for_extend(SOON);
        self.reject_writes(true);
        let report = eventually("both nodes have rejected an extend", SOON, || {
            Some(leader.leader_json()).filter(|report| (1..3).all(|node| report["nodes"][node]["error"].is_string()))
        });
        let validity_ms = (1..3).map(|node| report["nodes"][node]["leaseMs"].as_u64().unwrap()).max().unwrap();
        let work_until = (boot_ms() + validity_ms).saturating_sub(GRACE_MS);

        let_time_pass_until("the last round but one is over", work_until - 500);
        let holds = Vec::from_iter(self.proxies[1..].iter().map(|proxy| proxy.hold(Direction::Reply, b"\r\n")));
        self.reject_writes(false);
        let is_answered = within(Duration::from_millis(500), || holds.iter().all(|it| it.is_caught()).then_some(()));
        leader.stop();
        let_time_pass_until("the work has to stop", work_until + 20);
        holds.into_iter().for_each(Hold::release);
        let_time_pass_until("the replies arrive", work_until + 70);
        leader.cont();
        is_answered.is_some() && boot_ms() < work_until + 300
    }

    /// Repeats the late reply. Each must end the leadership, and `works` must then hold for the token of a later one.
    fn assert_each_late_reply_ends_the_leadership(&self, leader: &Replica, name: &str, works: impl Fn(u64) -> bool) {
        let wait_for_work = || {
            eventually("a leadership works", SOON * 2, || {
                let report = leader.leader_json();
                report["token"].as_u64().filter(|token| report["leading"] == true && works(*token))
            })
        };
        let wanted = scale().pick(1, 20);
        let mut token = wait_for_work();
        let mut tries = 0;
        let mut timely = 0;
        while timely < wanted {
            assert!(tries < wanted + 10, "only {timely} of {tries} tries had the intended timing");
            tries += 1;
            timely += usize::from(self.answer_too_late(leader));
            let is_end = |line: &LogLine| line.message() == "stepped down" && line.number("token") == Some(token);
            leader.wait_for_log("the end of the leadership", SOON, is_end);
            token = wait_for_work();
        }
        figure(name, &format!("{tries} of {tries} tries stepped down and worked again, {timely} with exact timing"));
    }
}

fn let_time_pass_until(reason: &str, time_ms: u64) {
    let_time_pass(reason, Duration::from_millis(time_ms.saturating_sub(boot_ms())));
}

#[test]
#[ignore = "needs redis"]
fn a_late_reply_does_not_leave_a_leader_with_a_closed_gate() {
    let nodes = Nodes::start();
    // Any HTTP server will do as the app.
    let app = ReplicaOptions::new("app", "app", &nodes.servers.urls()).start();
    let port = Port::claim();
    let peer = Port::claim();
    let proxy = format!("http:{}={}", port.address(), app.address());
    let leader = nodes.replica().args(["--proxy", &proxy, "--peer-address", &peer.address()]).start();
    let is_served = |_| get(&port.address(), "/livez").is_ok_and(|response| response.status == 200);
    nodes.assert_each_late_reply_ends_the_leadership(&leader, "late reply with the proxy", is_served);
}

#[test]
#[ignore = "needs redis"]
fn a_late_reply_does_not_leave_a_leader_that_has_run_its_step_down_hook() {
    let nodes = Nodes::start();
    let directory = TempDir::new();
    let file = directory.write("hooks", "");
    let hook = |word: &str| format!(r#"sh -c 'echo {word} $REDLEADER_TOKEN >> "$HOOK_LOG"'"#);
    let hooks = ["--on-elected", &hook("up"), "--on-stepped-down", &hook("down"), "--hook-timeout", "10s"];
    let leader = nodes.replica().args(hooks).env("HOOK_LOG", file.to_str().unwrap()).start();
    let is_up = |token| std::fs::read_to_string(&file).unwrap().ends_with(&format!("up {token}\n"));
    nodes.assert_each_late_reply_ends_the_leadership(&leader, "late reply with hooks", is_up);
}
