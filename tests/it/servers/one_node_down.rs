//! One node of three fails, in every possible way. The election is unaffected, and only the monitoring shows the
//! failure.

use test_support::candidates::{Candidates, LOCK, PATIENCE};
use test_support::locker::ms;
use test_support::{
    Data, Flavour, Mode, Proxy, Replica, Server, ServerOptions, Servers, Timers, boot_ms, let_time_pass, resp::Client,
    sum, wait_until, with_timers,
};

/// The failure of the third node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Killed,
    Hung,
    Blackholed,
    Refusing,
    Loading,
    OutOfMemory,
    WrongPassword,
}

impl Fault {
    /// Returns the error kind that the leader reports for the node, or `None` if extends still succeed.
    fn kind(self) -> Option<&'static str> {
        match self {
            Self::Killed | Self::Refusing => Some("connect"),
            Self::Hung | Self::Blackholed => Some("timeout"),
            Self::Loading => Some("loading"),
            Self::OutOfMemory => None,
            Self::WrongPassword => Some("auth"),
        }
    }
}

/// The third node, and the proxy through which all replicas reach it.
struct Third {
    server: Server,
    proxy: Proxy,
    /// A connection that is opened before the fault, so that it survives a password change.
    client: Client,
}

impl Third {
    fn start(flavour: Flavour, fault: Fault) -> Self {
        let options = ServerOptions::new();
        let server = match fault {
            Fault::Loading => Self::slow_to_load(flavour, options),
            Fault::Killed
            | Fault::Hung
            | Fault::Blackholed
            | Fault::Refusing
            | Fault::OutOfMemory
            | Fault::WrongPassword => Server::start(flavour, options),
        };
        let proxy = Proxy::start(&server.address());
        let client = server.client().expect("the server is reachable");
        Self { server, proxy, client }
    }

    /// Starts a server that takes longer to load its data than the observed rounds last, and answers clients every few
    /// keys.
    fn slow_to_load(flavour: Flavour, options: ServerOptions) -> Server {
        let (options, populate) = match flavour {
            Flavour::Redis70 | Flavour::Valkey9 => {
                let often = ["--key-load-delay", "2000", "--loading-process-events-interval-bytes", "1024"];
                (options.args(often), &["DEBUG", "POPULATE", "1200"][..])
            }
            // Redis 6.2 answers every 2 MiB, which is not configurable.
            Flavour::Redis62 => {
                let large = ["--key-load-delay", "20000", "--rdbcompression", "no", "--rdbchecksum", "no"];
                (options.args(large), &["DEBUG", "POPULATE", "150", "key", "700000"][..])
            }
        };
        let server = Server::start(flavour, options);
        assert_eq!(server.cli(populate).text(), "OK");
        server
    }

    fn inject(&mut self, fault: Fault) {
        match fault {
            Fault::Killed => self.server.kill(),
            Fault::Hung => self.server.stop(),
            Fault::Blackholed => self.proxy.set(Mode::Blackhole),
            Fault::Refusing => self.proxy.set(Mode::Refuse),
            Fault::Loading => {
                self.ok(&["SAVE"]);
                self.server.restart(Data::Kept);
            }
            Fault::OutOfMemory => {
                self.ok(&["CONFIG", "SET", "maxmemory", "1"]);
                let rejected = self.server.cli(&["SET", "one-more", "key"]);
                assert!(rejected.text().starts_with("OOM"), "expected an OOM error: {}", rejected.text());
            }
            Fault::WrongPassword => {
                self.ok(&["CONFIG", "SET", "requirepass", "another"]);
                for kind in ["normal", "pubsub"] {
                    let killed = self.client.call(&["CLIENT", "KILL", "TYPE", kind]).expect("the server is reachable");
                    assert!(killed.int().is_some(), "CLIENT KILL: {}", killed.text());
                }
            }
        }
    }

    /// Ends the fault, or waits for its end.
    fn heal(&mut self, fault: Fault) {
        match fault {
            Fault::Killed => self.server.start_again(Data::Lost),
            Fault::Hung => self.server.cont(),
            Fault::Blackholed | Fault::Refusing => self.proxy.set(Mode::Pass),
            Fault::Loading => {
                wait_until("the node has loaded its data", PATIENCE, || self.server.cli(&["PING"]).text() == "PONG")
            }
            Fault::OutOfMemory => self.ok(&["CONFIG", "SET", "maxmemory", "0"]),
            Fault::WrongPassword => self.ok(&["CONFIG", "SET", "requirepass", ""]),
        }
    }

    fn ok(&mut self, args: &[&str]) {
        let answer = self.client.call(args).expect("the server is reachable");
        assert_eq!(answer.text(), "OK", "{args:?}");
    }
}

/// Returns the number of successful extend rounds, and their total duration in milliseconds.
fn rounds(leader: &Replica) -> (f64, f64) {
    let metrics = leader.metrics();
    let of = |name| sum(&metrics, name, &[("outcome", "ok")]);
    (of("extend_duration_seconds_count"), of("extend_duration_seconds_sum") * 1000.0)
}

fn survives(timers: Timers, flavour: Flavour, fault: Fault) {
    let healthy = Servers::of(flavour, 2);
    let mut third = Third::start(flavour, fault);
    let urls = vec![healthy[0].url(), healthy[1].url(), third.proxy.url()];
    let mut candidates = Candidates::start(timers, &[urls.clone(), urls]);
    let led = candidates.wait_leader(0);
    let owner = candidates.wait_owner(led, healthy.iter().chain([&third.server]));
    let leader = candidates.replica(led.slot);
    let wait_reported = |kind: Option<&str>| {
        wait_until(&format!("the leader reports the error {kind:?}"), ms(timers.ttl * 3), || {
            let node = &leader.leader_json()["nodes"][2];
            node["error"].as_str() == kind && node["up"] == kind.is_none()
        });
    };

    third.inject(fault);
    wait_reported(fault.kind());
    let before = rounds(leader);
    let_time_pass("four and a half extend intervals", ms(timers.renew * 9 / 2));
    let after = rounds(leader);
    let (count, took) = (after.0 - before.0, after.1 - before.1);
    assert!(count >= 4.0, "an extend is missing: {count}");
    timers.assert_within("the mean extend", (took / count) as u64, timers.node_timeout / 2 - 1);

    third.heal(fault);
    let (healed, mut last_miss) = (boot_ms(), 0);
    wait_until("the third node holds the key", PATIENCE, || {
        let asked = boot_ms();
        let holds = third.server.cli(&["GET", LOCK]).text() == owner;
        last_miss = if holds { last_miss } else { asked - healed };
        holds
    });
    timers.assert_within("refilling the third node", last_miss, 2 * timers.renew + timers.acquisition);
    wait_reported(None);
    assert!(leader.leads() && leader.logged("stepping down").is_empty());
    assert_eq!(candidates.report().terms.len(), 1, "the leader has changed");
}

/// Defines one test for each fault, on one kind of server.
macro_rules! on {
    ($module:ident, $flavour:expr, $ignore:meta) => {
        mod $module {
            use super::*;

            #[test]
            #[$ignore]
            fn a_killed_node_is_tolerated() {
                with_timers(|timers| survives(timers, $flavour, Fault::Killed));
            }

            #[test]
            #[$ignore]
            fn a_hung_node_is_tolerated() {
                with_timers(|timers| survives(timers, $flavour, Fault::Hung));
            }

            #[test]
            #[$ignore]
            fn a_blackholed_node_is_tolerated() {
                with_timers(|timers| survives(timers, $flavour, Fault::Blackholed));
            }

            #[test]
            #[$ignore]
            fn a_node_that_rejects_connections_is_tolerated() {
                with_timers(|timers| survives(timers, $flavour, Fault::Refusing));
            }

            #[test]
            #[$ignore]
            fn a_loading_node_is_tolerated() {
                with_timers(|timers| survives(timers, $flavour, Fault::Loading));
            }

            #[test]
            #[$ignore]
            fn a_node_out_of_memory_is_tolerated() {
                with_timers(|timers| survives(timers, $flavour, Fault::OutOfMemory));
            }

            #[test]
            #[$ignore]
            fn a_node_with_another_password_is_tolerated() {
                with_timers(|timers| survives(timers, $flavour, Fault::WrongPassword));
            }
        }
    };
}

on!(redis_7_0, Flavour::Redis70, ignore = "needs redis");
on!(redis_6_2, Flavour::Redis62, ignore = "needs redis-6.2");
on!(valkey_9, Flavour::Valkey9, ignore = "needs valkey");
