//! Downloads by slow clients. Each replica has a network namespace, whose link and congestion control the test sets.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use test_support::connection::request;
use test_support::figures::figure;
use test_support::{Network, Process, Replica, ReplicaOptions, SOON, Server, Servers, TempDir, run, wait_until};

use crate::pods::LOCK;

const APP_PORT: u16 = 8080;
const KIB: usize = 1024;

/// A leader with the proxy, on a host with Linux's default congestion control.
struct Host {
    _leader: Replica,
    _nodes: Servers,
    network: Network,
}

impl Host {
    fn start() -> Self {
        let network = Network::start();
        network.inside("ip", &["link", "set", "lo", "up"]);
        // A namespace may not choose every algorithm as its default, but a route may.
        let own_ip = network.theirs();
        for (target, device) in [(own_ip.as_str(), Network::INTERFACE), ("127.0.0.0/8", "lo")] {
            let route = format!("route replace local {target} dev {device} table local congctl cubic");
            network.inside("ip", &Vec::from_iter(route.split(' ')));
        }

        let nodes = Servers::start(1);
        let urls: Vec<String> = nodes.iter().map(Server::unix_url).collect();
        let leader = ReplicaOptions::new(LOCK, "a", &urls)
            .args(["--ttl", "4s", "--node-timeout", "400ms"])
            .args(["--proxy", &format!("http:9080={APP_PORT}"), "--peer-address", &format!("{own_ip}:9798")])
            .network(&network)
            .start();
        leader.wait_elected(1, SOON);
        Self { _leader: leader, _nodes: nodes, network }
    }

    fn start_download(&self) -> TcpStream {
        let mut client = TcpStream::connect((self.network.theirs().as_str(), 9080)).unwrap();
        client.set_read_timeout(Some(SOON)).unwrap();
        client.write_all(request("GET /", "Connection: close\r\n").as_bytes()).unwrap();
        client
    }

    /// Returns the memory of the app's queued output, in bytes.
    fn queued_by_app(&self) -> usize {
        let filter = format!("sport = :{APP_PORT}");
        let sockets =
            run("ss", self.network.command("ss", &["--tcp", "--memory", "--no-header", &filter]), SOON).stdout;
        sockets.split(',').filter_map(|field| field.strip_prefix('w')?.parse::<usize>().ok()).sum()
    }
}

#[test]
#[ignore = "needs firewall"]
fn a_client_that_does_not_read_ties_up_little_of_the_apps_memory() {
    let host = Host::start();
    let listener = host.network.listen(SocketAddr::from(([0, 0, 0, 0], APP_PORT)));
    let _client = host.start_download();

    // The leader may also connect to check its app, and then sends nothing.
    let has_request = |mut app: &TcpStream| app.read(&mut [0; KIB]).is_ok_and(|count| count > 0);
    let mut app = listener.incoming().flatten().find(|app| has_request(app)).unwrap();
    app.set_write_timeout(Some(Duration::from_secs(1))).unwrap();
    app.write_all(b"HTTP/1.0 200 OK\r\n\r\n").unwrap();
    let blocked = io::copy(&mut io::repeat(b'x'), &mut app).unwrap_err();
    assert_eq!(blocked.kind(), ErrorKind::WouldBlock);

    // The app can write again when a third has left. At 512 kbit/s, that must take less than Puma's timeout of 10 s.
    let queued = host.queued_by_app();
    assert!((1..3 * 640_000).contains(&queued), "the app's socket holds {queued} bytes");
}

#[test]
#[ignore = "needs firewall, puma"]
fn puma_finishes_a_download_on_a_slow_link() {
    const BODY_BYTES: usize = 5_000_000;
    let host = Host::start();
    let shaping = format!("qdisc add dev {} root tbf rate 512kbit burst 8kb latency 200ms", Network::INTERFACE);
    host.network.inside("tc", &Vec::from_iter(shaping.split(' ')));

    let directory = TempDir::new();
    let app = format!("run ->(_) {{ [200, {{'content-length' => '{BODY_BYTES}'}}, ['x' * {BODY_BYTES}]] }}");
    let config = directory.write("config.ru", &app);
    let port = APP_PORT.to_string();
    let _puma = Process::start("puma", host.network.command("puma", &["--port", &port, config.to_str().unwrap()]));
    wait_until("Puma listens", SOON, || TcpStream::connect((host.network.theirs().as_str(), APP_PORT)).is_ok());

    let client = host.start_download();
    let mut response = Vec::new();
    let mut most_queued = 0;
    while (&client).take(128 * KIB as u64).read_to_end(&mut response).expect("the download is not cut") > 0 {
        most_queued = most_queued.max(host.queued_by_app());
    }

    figure("Puma at 512 kbit/s", &format!("its socket held up to {} KiB", most_queued / KIB));
    assert_eq!(response.iter().rev().take_while(|byte| **byte == b'x').count(), BODY_BYTES);
}
