//! A managed service with one address, a proxy that keeps client connections open across a failover, and a lagging
//! replica.
//!
//! The servers and the promotion are real. The proxy is an imitation, because no provider's proxy is available to the
//! tests. It forwards each command to the current primary, and may deny INFO in scripts.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use test_support::{
    Checker, Flavour, OverlapMeter, Port, SOON, Server, ServerOptions, Timers, boot_ms, eventually, figure,
    let_time_pass, resp, scale, wait_until, with_timers,
};

/// The destination of a client's commands.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Route {
    To(String),
    /// The client is partitioned.
    Nowhere,
}

/// The provider's proxy, as one client reaches it.
struct ProviderProxy {
    port: Port,
    route: Arc<Mutex<Route>>,
    ended: Arc<AtomicBool>,
}

impl ProviderProxy {
    fn start(primary: &Server, scripts_have_info: bool) -> Self {
        let port = Port::claim();
        let listener = TcpListener::bind(port.address()).unwrap();
        let route = Arc::new(Mutex::new(Route::To(primary.address())));
        let ended = Arc::new(AtomicBool::new(false));
        let (routes, stopped) = (Arc::clone(&route), Arc::clone(&ended));
        std::thread::spawn(move || {
            for client in listener.incoming() {
                if stopped.load(Ordering::SeqCst) {
                    return;
                }
                let (Ok(client), routes, stopped) = (client, Arc::clone(&routes), Arc::clone(&stopped)) else {
                    continue;
                };
                std::thread::spawn(move || serve(client, &routes, &stopped, scripts_have_info));
            }
        });
        Self { port, route, ended }
    }

    fn url(&self) -> String {
        format!("redis://{}", self.port.address())
    }

    fn set_route(&self, route: Route) {
        *self.route.lock().unwrap() = route;
    }
}

impl Drop for ProviderProxy {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::SeqCst);
        // Unblock the listener's thread, which checks the flag after each connection.
        let _ = TcpStream::connect(self.port.address());
    }
}

/// Serves one client connection, which outlives every server behind it.
fn serve(mut client: TcpStream, routes: &Mutex<Route>, ended: &AtomicBool, scripts_have_info: bool) {
    let _ = client.set_nodelay(true);
    let _ = client.set_read_timeout(Some(Duration::from_millis(200)));
    let (mut unread, mut chunk) = (Vec::new(), [0; 16 * 1024]);
    let mut upstream: Option<(String, resp::Client, resp::Client)> = None;
    while !ended.load(Ordering::SeqCst) {
        match client.read(&mut chunk) {
            Ok(0) => return,
            Ok(count) => unread.extend_from_slice(&chunk[..count]),
            Err(_) => continue,
        }
        while let Ok(Some((command, consumed))) = resp::parse(&unread) {
            unread.drain(..consumed);
            let name = command.list().first().map(|name| name.text().to_ascii_uppercase()).unwrap_or_default();
            let reply = loop {
                if ended.load(Ordering::SeqCst) {
                    return;
                }
                let Route::To(server) = routes.lock().unwrap().clone() else {
                    let_time_pass("the client is disconnected", Duration::from_millis(5));
                    continue;
                };
                if name == "SUBSCRIBE" {
                    break resp::Value::Error("ERR unknown command 'SUBSCRIBE'".to_owned());
                }
                if upstream.as_ref().is_none_or(|(known, ..)| *known != server) {
                    upstream = connect(&server, scripts_have_info).map(|(user, admin)| (server, user, admin));
                }
                // The provider answers INFO itself, regardless of the user's permissions.
                let answered = upstream.as_mut().and_then(|(_, user, admin)| {
                    let server = if name == "INFO" { admin } else { user };
                    server.send(&command.encode()).and_then(|()| server.read()).ok()
                });
                match answered {
                    Some(reply) => break reply,
                    // The server is gone. The client gets no error, and waits for the next primary.
                    None => upstream = None,
                }
                let_time_pass("the provider promotes a replica", Duration::from_millis(5));
            };
            if client.write_all(&reply.encode()).is_err() {
                return;
            }
        }
    }
}

fn connect(server: &str, scripts_have_info: bool) -> Option<(resp::Client, resp::Client)> {
    let mut user = resp::Client::tcp(server, SOON).ok()?;
    if !scripts_have_info {
        user.call(&["AUTH", "tenant", "any"]).ok()?;
    }
    Some((user, resp::Client::tcp(server, SOON).ok()?))
}

/// Runs one failover. The leader is partitioned together with the old primary, and the promoted replica lacks its
/// grant. Returns the milliseconds from the failover to the next leader.
fn fail_over(timers: Timers, round: u64, scripts_have_info: bool) -> u64 {
    let old = Server::start(Flavour::Redis70, ServerOptions::new().args(["--repl-diskless-sync", "no"]));
    let port = old.port().to_string();
    let new = Server::start(Flavour::Redis70, ServerOptions::new().args(["--replicaof", "127.0.0.1", &port]));
    for server in [&old, &new] {
        let tenant = ["ACL", "SETUSER", "tenant", "reset", "on", "nopass", "~*", "&*", "+@all", "-info"];
        assert_eq!(server.cli(&tenant).text(), "OK");
    }
    let [lost, kept] = [(); 2].map(|()| ProviderProxy::start(&old, scripts_have_info));
    let replica = |identity: &str, proxy: &ProviderProxy| {
        timers.replica("job", identity, &[proxy.url()]).args(["--allow-replicated-node"])
    };
    let first = replica("first", &kept).start();
    first.wait_elected(1, SOON);
    first.term();
    assert_eq!(first.wait_exit(SOON), 0);
    let state = |server: &Server| server.cli(&["HGETALL", "{job}:redleader"]);
    wait_until("the replica has caught up", SOON, || state(&old) == state(&new));
    // From now on the replica lags, so the old primary's grants will be lost.
    assert_eq!(new.cli(&["REPLICAOF", "NO", "ONE"]).text(), "OK");
    let leader = replica("leader", &lost).start();
    leader.wait_elected(1, SOON);
    let standbys = ["b", "c"].map(|identity| replica(identity, &kept).start());
    wait_until("the standbys see the holder", SOON, || {
        standbys.iter().all(|standby| standby.leader_json()["holder"] == "leader")
    });
    // Vary the moment of the failover between two extends.
    let_time_pass("an offset into the extend interval", Duration::from_millis(round * 67 % timers.renew));
    let meter = OverlapMeter::of([&leader].into_iter().chain(&standbys));
    lost.set_route(Route::Nowhere);
    old.stop();
    kept.set_route(Route::To(new.address()));
    let failed = boot_ms();
    let won = eventually("a standby is elected", SOON, || {
        standbys.iter().flat_map(|standby| standby.logged("elected")).next()
    });
    leader.wait_for_message("stepped down", 1, SOON);
    Checker::check_replicas([&leader].into_iter().chain(&standbys));
    assert!(meter.finish() > 0, "no replica was ever ready");
    won.number("boot_ms").unwrap() - failed
}

fn failovers(name: &str, scripts_have_info: bool) {
    for round in 0..scale().pick(3, 100) {
        with_timers(|timers| {
            let gap = fail_over(timers, round, scripts_have_info);
            // A standby notices the change at its next lock check.
            let bound = timers.ttl * 6 / 10 + timers.on_single_node().quarantine + timers.acquisition;
            timers.assert_within("the failover", gap, bound);
            figure(name, &format!("{gap} ms without a leader, with a ttl of {} ms", timers.ttl));
        });
    }
}

#[test]
#[ignore = "needs redis"]
fn a_failover_behind_kept_connections_is_safe_if_scripts_may_not_call_info() {
    failovers("failover of a managed service, INFO denied in scripts", false);
}

#[test]
#[ignore = "needs redis"]
fn a_failover_behind_kept_connections_is_safe_if_scripts_may_call_info() {
    failovers("failover of a managed service, INFO in scripts", true);
}
