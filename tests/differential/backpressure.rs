//! Clients that stop reading for a while.

use std::io::{ErrorKind, Write as _};
use std::time::Duration;

use test_support::connection::{Connection, request};
use test_support::{SOON, boot_ms, eventually, figure, let_time_pass};

use crate::apps::App;
use crate::exchange::{Exchange, content};
use crate::namespace::{in_namespace, set_sysctl};
use crate::routes::Routes;
use crate::servers::{Kind, Server};

/// The peer port closes an idle connection after 30 s, which it checks every 5 s.
const PAUSE: Duration = Duration::from_secs(36);
/// The time for which a replica waits for a receiver to read more of a stream's last bytes.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// A connection looks idle if the end of its response is in the proxy's own buffer. Which size ends there depends on
/// the kernel's buffers, so the test makes those small, and tries sizes in small steps until far beyond them.
#[test]
#[ignore = "needs go, root"]
fn a_paused_download_of_any_size_completes_as_root() {
    in_namespace(|| {
        set_sysctl("tcp_rmem", "4096 16384 16384");
        set_sysctl("tcp_wmem", "4096 16384 16384");
        let server = Server::start(Kind::Go);
        let routes = Routes::start("http", &server.address());
        let mut downloads = Vec::new();
        for route in routes.all() {
            for size in (1..=50).map(|step| step * 12_000) {
                let mut exchange = Exchange::plain("GET");
                exchange.reply.size = size;
                let mut connection = Connection::open(&route.address);
                let head = connection.send(request(&format!("GET {}", exchange.target()), "")).head().unwrap();
                let name = route.name;
                downloads.push(move || match connection.body(head) {
                    Ok(response) if response.body == content(size) => None,
                    Ok(_) => Some(format!("{size} bytes {name}: another body")),
                    Err(error) => Some(format!("{size} bytes {name}: {error}")),
                });
            }
        }
        let_time_pass("the clients pause", PAUSE);
        // A connection with a closed window can take a while to resume, so the clients do not wait for each other.
        let resumed: Vec<_> = downloads.into_iter().map(std::thread::spawn).collect();
        let failures: Vec<String> = resumed.into_iter().filter_map(|client| client.join().unwrap()).collect();
        assert!(failures.is_empty(), "{failures:#?}");
    });
}

/// Through a standby, the limit passes twice: first on the former leader, and then on the standby.
#[test]
#[ignore = "needs redis"]
fn a_client_that_never_reads_its_last_bytes_is_dropped_and_delays_no_handover() {
    let app = App::scripted(|mut connection| {
        if connection.head().is_ok() {
            connection.send("HTTP/1.1 200 OK\r\n\r\n");
            while connection.socket().write_all(&[0; 1 << 16]).is_ok() {}
        }
    });
    let routes = Routes::with_successor("tcp", &app.address(), "1m");
    let clients = routes.proxied().map(|route| {
        let mut connection = Connection::open(&route.address);
        connection.send(request("GET /", "")).head().unwrap();
        (route.name, connection)
    });
    let began = boot_ms();
    routes.hand_over();
    for ((name, connection), sidecar) in clients.into_iter().zip([&routes.leader, &routes.standby]) {
        let error =
            eventually("the client is dropped", LONGEST_PAUSE + SOON, || connection.socket().take_error().unwrap());
        let took = Duration::from_millis(boot_ms() - began);
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{name}");
        assert!(took >= LONGEST_PAUSE, "{name}: dropped after {took:?}");
        sidecar.replica.wait_for_log("the reason is logged", SOON, |line| {
            line.message() == "stream closed" && line.text("reason").contains("read none of the last bytes for 30s")
        });
        figure(&format!("a client that never reads, {name}"), &format!("dropped {took:?} after the resign"));
    }
}
