//! Many short connections to an address that is not loopback, where the kernel does not reuse a port in `TIME_WAIT`.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use rustix::net::{AddressFamily, SocketType};
use test_support::connection::{Connection, Message};
use test_support::{Port, Process, SOON, boot_ms, figure, let_time_pass, scale, wait_until};

use crate::load::assert_all_succeed;
use crate::namespace::{POD_IP, in_namespace, set_sysctl};
use crate::programs::program;
use crate::routes::{Route, Routes};
use crate::servers::wait_until_listening;

/// The first ephemeral port. The claimed ports and the clients' source ports are below it.
const FIRST_EPHEMERAL_PORT: usize = 40_000;
/// The time for which a closed connection blocks its port.
const TIME_WAIT_MS: u64 = 60_000;
/// The requests of a client that could keep its connection, of one that asks the app to close, and of HTTP/1.0.
const REQUESTS: [&str; 3] = [
    "GET / HTTP/1.1\r\nHost: app\r\n\r\n",
    "GET / HTTP/1.1\r\nHost: app\r\nConnection: close\r\n\r\n",
    "GET / HTTP/1.0\r\nHost: app\r\n\r\n",
];

/// A Go server at the pod's address, behind the proxy.
struct Pod {
    routes: Routes,
    _app: Process,
    _port: Port,
}

impl Pod {
    /// Starts the processes, and then leaves them this many ephemeral ports. The default is 28,232.
    fn start(protocol: &str, ports: usize) -> Self {
        let port = Port::claim();
        let address = format!("{POD_IP}:{}", port.number());
        let mut command = program("server.go");
        command.arg(&address);
        let app = Process::start("app", command);
        wait_until_listening(&app, &address);
        let routes = Routes::start(protocol, &address);
        set_sysctl("ip_local_port_range", &format!("{FIRST_EPHEMERAL_PORT} {}", FIRST_EPHEMERAL_PORT + ports - 1));
        Self { routes, _app: app, _port: port }
    }
}

/// Connects from a source address and port that no other number has, so that the client needs no ephemeral port.
fn connect(address: &str, number: usize) -> io::Result<Connection> {
    let host = Ipv4Addr::from(u32::from(Ipv4Addr::new(127, 1, 0, 1)) + u32::try_from(number / 1000).unwrap());
    let port = 31_000 + u16::try_from(number % 1000).unwrap();
    let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None)?;
    rustix::net::bind(&socket, &SocketAddr::from((host, port)))?;
    rustix::net::connect(&socket, &address.parse::<SocketAddr>().unwrap())?;
    Ok(Connection::new(TcpStream::from(socket)))
}

#[test]
#[ignore = "needs go, root"]
fn new_http_connections_through_the_leader_exhaust_no_ports_as_root() {
    in_namespace(|| open_connections(Routes::through_leader));
}

#[test]
#[ignore = "needs go, root"]
fn new_http_connections_through_a_standby_exhaust_no_ports_as_root() {
    in_namespace(|| open_connections(Routes::through_standby));
}

/// Opens 1,000 connections a second. Each kind of client alone opens several times as many as there are ports.
fn open_connections(route: fn(&Routes) -> Route) {
    let ports = scale().pick(100, 2000);
    let count = scale().pick(900, 90_000);
    let pod = Pod::start("http", ports);
    let route = route(&pod.routes);
    let began = boot_ms();
    let send = |number: usize| -> io::Result<Message> {
        let due = began + number as u64;
        let_time_pass("the rate is limited", Duration::from_millis(due.saturating_sub(boot_ms())));
        connect(&route.address, number)?.exchange(REQUESTS[number % REQUESTS.len()])
    };
    assert_all_succeed(route.name, count, scale().pick(4, 16), send);
    let took_ms = boot_ms() - began;
    // A busy host may miss the rate in CI, as long as each kind of client could still have exhausted the ports.
    let slowest_ms = (count / REQUESTS.len() / ports) as u64 * TIME_WAIT_MS;
    assert!(took_ms < scale().pick(slowest_ms, 100_000), "{count} connections took {took_ms} ms");
    let what = format!("new HTTP connections {}", route.name);
    figure(&what, &format!("0 of {count} failed in {took_ms} ms, with {ports} ephemeral ports"));
}

#[test]
#[ignore = "needs go, root"]
fn the_log_names_the_error_when_tcp_connections_exhaust_the_ports_as_root() {
    in_namespace(|| {
        let ports = 50;
        let pod = Pod::start("tcp", ports);
        let address = pod.routes.through_leader().address;
        let app = pod.routes.direct().address;
        let is_logged = || {
            let mut lines = pod.routes.leader.replica.log().into_iter().map(|line| line.json.to_string());
            // The text of EADDRNOTAVAIL depends on the C library.
            lines.any(|line| line.contains("os error 99") && line.contains(&app))
        };
        // The client closes first, which leaves the proxy's port in `TIME_WAIT`.
        let is_served = |number| {
            let mut connection = connect(&address, number).unwrap();
            connection.socket().set_read_timeout(Some(Duration::from_secs(2))).unwrap();
            let is_served = connection.exchange(REQUESTS[0]).is_ok();
            is_served && connection.socket().shutdown(Shutdown::Write).is_ok() && connection.0.read(&mut [0]).is_ok()
        };
        let served = (0..2 * ports).take_while(|number| is_served(*number)).count();
        assert!((ports / 2..=ports).contains(&served), "{served} connections were served with {ports} ports");
        wait_until("the leader logs the address and the error", SOON, is_logged);
    });
}
