//! The proxies that the benchmarks compare, all in front of one app.

use std::fmt;
use std::net::SocketAddr;
use std::process::Command;

use crate::loopback::CongestionControl;
use crate::page::output_of;
use crate::process::{release_binary, threads_busy_ms};
use crate::wrk::pin;
use test_support::{Flavour, Port, Process, Replica, ReplicaOptions, SOON, Servers, TempDir, eventually, get};

/// The app's response at `/`.
pub const BODY: &str = "Hello, world!";

/// A compared program.
#[derive(Clone, Copy)]
pub enum Program {
    Redleader,
    Haproxy,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Http,
    Tcp,
}

/// The replica that the client calls. A chain of two HAProxy processes takes the place of a standby and its leader.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Leader,
    Standby,
}

/// A way from the client to the app.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Path(pub Protocol, pub Role);

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = if self.0 == Protocol::Http { "http" } else { "tcp" };
        let role = if self.1 == Role::Leader { "leader" } else { "standby" };
        write!(f, "`{protocol}`, {role}")
    }
}

/// The address that a client calls, and the proxy processes behind it.
pub struct Route {
    pub address: String,
    pub pids: Vec<u32>,
}

impl Route {
    pub fn port(&self) -> u16 {
        self.address.parse::<SocketAddr>().unwrap().port()
    }

    /// Returns the CPU time of the processes, in microseconds.
    pub fn busy_us(&self) -> f64 {
        self.pids.iter().map(|pid| threads_busy_ms(*pid) * 1000.0).sum()
    }
}

/// Each array has the leader first, or the HAProxy that is nearest to the app.
pub struct Proxies {
    ours: [Sidecar; 2],
    http: [Haproxy; 2],
    tcp: [Haproxy; 2],
    /// The first of `http`, with `option splice-response`.
    splicing: Haproxy,
    _servers: Servers,
}

impl Proxies {
    /// Starts all proxies on one CPU, and selects CUBIC. Each `--proxy` needs its own port of the app, so `http` and
    /// `tcp` have one each.
    pub fn start(app_ports @ [app_http, app_tcp]: [&Port; 2], cpu: u32) -> Self {
        CongestionControl::Cubic.select();
        let servers = Servers::of(Flavour::Redis70, 3);
        let ours = ["a", "b"].map(|identity| Sidecar::start(identity, &servers, app_ports));

        let token = "http-request set-header Redleader-Token 1798761600000000";
        let http = Haproxy::in_front_of(app_http, &["mode http", "option forwardfor", token]);
        let first_http = Haproxy::in_front_of(&http.port, &["mode http", "option forwardfor"]);
        let tcp = Haproxy::in_front_of(app_tcp, &["mode tcp"]);
        let first_tcp = Haproxy::in_front_of(&tcp.port, &["mode tcp"]);

        let splicing =
            Haproxy::in_front_of(app_http, &["mode http", "option forwardfor", token, "option splice-response"]);

        let proxies = Self { ours, http: [http, first_http], tcp: [tcp, first_tcp], splicing, _servers: servers };
        proxies.ours.iter().for_each(|sidecar| pin(sidecar.replica.pid(), cpu));
        for haproxy in proxies.http.iter().chain(&proxies.tcp).chain([&proxies.splicing]) {
            pin(haproxy.process.pid(), cpu);
        }
        proxies
    }

    pub fn route(&self, program: Program, Path(protocol, role): Path) -> Route {
        let of_sidecar = |sidecar: &Sidecar| {
            let port = if protocol == Protocol::Http { &sidecar.http } else { &sidecar.tcp };
            (port.address(), sidecar.replica.pid())
        };
        let of_haproxy = |haproxy: &Haproxy| (haproxy.port.address(), haproxy.process.pid());
        let [leader, standby] = match (program, protocol) {
            (Program::Redleader, _) => self.ours.each_ref().map(of_sidecar),
            (Program::Haproxy, Protocol::Http) => self.http.each_ref().map(of_haproxy),
            (Program::Haproxy, Protocol::Tcp) => self.tcp.each_ref().map(of_haproxy),
        };

        match role {
            Role::Leader => Route { address: leader.0, pids: vec![leader.1] },
            Role::Standby => Route { address: standby.0, pids: vec![standby.1, leader.1] },
        }
    }

    /// Returns the route through the HAProxy that moves a response's body within the kernel.
    pub fn splicing_route(&self) -> Route {
        Route { address: self.splicing.port.address(), pids: vec![self.splicing.process.pid()] }
    }

    /// Asserts that the routes have had their roles all the time.
    pub fn assert_same_leaders(&self) {
        let elections: Vec<usize> = self.ours.iter().map(|sidecar| sidecar.replica.logged("elected").len()).collect();
        assert_eq!(elections, [1, 0], "the leader changed during the measurement");
    }
}

/// An HAProxy process with one thread.
pub struct Haproxy {
    pub process: Process,
    pub port: Port,
}

impl Haproxy {
    pub fn start(settings: &[&str]) -> Self {
        let (port, directory) = (Port::claim(), TempDir::new());
        let config = format!(
            "global\nnbthread 1\n\
             defaults\ntimeout connect 5s\ntimeout client 50s\ntimeout server 50s\n\
             listen bench\nbind {}\n{}\n",
            port.address(),
            settings.join("\n")
        );
        let mut command = Command::new("haproxy");
        command.arg("-db").arg("-f").arg(directory.write("haproxy.cfg", &config));
        let process = Process::start("haproxy", command);
        wait_for_app(&port);
        Self { process, port }
    }

    fn in_front_of(next: &Port, settings: &[&str]) -> Self {
        Self::start(&[settings, &[&format!("server next {}", next.address())]].concat())
    }
}

/// A replica with an `http` and a `tcp` proxy port.
struct Sidecar {
    replica: Replica,
    http: Port,
    tcp: Port,
    _peer: Port,
}

impl Sidecar {
    fn start(identity: &str, servers: &Servers, app_ports: [&Port; 2]) -> Self {
        let [http, tcp, peer] = [(); 3].map(|()| Port::claim());
        let [app_http, app_tcp] = app_ports.map(Port::address);
        let proxies = format!("http:{}={app_http},tcp:{}={app_tcp}", http.address(), tcp.address());
        let options = ReplicaOptions::new("proxy", identity, &servers.urls()).binary(release_binary());
        let replica = options.args(["--proxy", &proxies, "--peer-address", &peer.address()]).start();
        wait_for_app(&http);
        Self { replica, http, tcp, _peer: peer }
    }
}

fn wait_for_app(port: &Port) {
    let is_served = || get(&port.address(), "/").is_ok_and(|response| response.body == BODY);
    eventually("the app's response arrives", SOON, || is_served().then_some(()));
}

/// Returns the upstream version of a program, without Debian's additions.
pub fn version(program: &str) -> String {
    let output = output_of("sh", &["-c", &format!("{program} -v 2>&1")]);
    let mut words = output.split([' ', '/', '-', '+']);
    words.find(|word| word.starts_with(|ch: char| ch.is_ascii_digit())).unwrap_or_default().to_owned()
}
