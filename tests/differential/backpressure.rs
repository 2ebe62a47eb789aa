//! Clients that stop reading for a while.

use std::time::Duration;

use test_support::let_time_pass;

use crate::connection::{Connection, request};
use crate::exchange::{Exchange, content};
use crate::namespace::{in_namespace, set_sysctl};
use crate::routes::Routes;
use crate::servers::{Kind, Server};

/// The peer port closes an idle connection after 30 s, which it checks every 5 s.
const PAUSE: Duration = Duration::from_secs(36);

/// A connection looks idle if the end of its response is in the proxy's own buffer. Which size ends there depends on
/// the kernel's buffers, so the test makes those small, and tries sizes in small steps until far beyond them.
#[test]
#[ignore = "needs root: make test"]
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
