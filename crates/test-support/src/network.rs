//! A network namespace for one replica, in which packets can be dropped silently. Needs root.

use std::fs::File;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::ports::Port;
use super::process::{Process, run};
use super::wait::eventually;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A network namespace with one veth link to ours. It exists only as long as its holder process, so nothing is left
/// behind however the test ends.
#[derive(Debug)]
pub struct Network {
    holder: Process,
    /// A claimed port number, which makes the link name and addresses unique.
    number: Port,
}

impl Network {
    /// The name of the link inside the namespace.
    pub const INTERFACE: &str = "far";

    /// Creates a namespace and brings its link up.
    pub fn start() -> Self {
        let mut holder = Command::new("unshare");
        holder.args(["--net", "sleep", "infinity"]);
        let network = Self { holder: Process::start("network", holder), number: Port::claim() };
        let pid = network.holder.pid().to_string();
        let own = std::fs::read_link("/proc/self/ns/net").expect("our network namespace is readable");
        eventually("the holder enters its own network namespace", TIMEOUT, || {
            std::fs::read_link(format!("/proc/{pid}/ns/net")).ok().filter(|namespace| *namespace != own)
        });
        let near = network.link();
        let far = Self::INTERFACE;
        network.ip(&["link", "add", &near, "type", "veth", "peer", "name", far, "netns", &pid]);
        network.ip(&["addr", "add", &format!("{}/30", network.ours()), "dev", &near]);
        network.ip(&["link", "set", &near, "up"]);
        network.inside("ip", &["addr", "add", &format!("{}/30", network.theirs()), "dev", far]);
        network.inside("ip", &["link", "set", far, "up"]);
        network
    }

    /// Returns our address on the link.
    pub fn ours(&self) -> String {
        self.address(1)
    }

    /// Returns the address inside the namespace.
    pub fn theirs(&self) -> String {
        self.address(2)
    }

    /// Gives both ends of the link a unique local IPv6 address, and returns the one inside the namespace.
    pub fn add_ipv6(&self) -> IpAddr {
        let address = |host: u16| IpAddr::from([0xfd72, 0x6c00, 0, self.number.number(), 0, 0, 0, host]);
        self.ip(&["addr", "add", &format!("{}/64", address(1)), "dev", &self.link(), "nodad"]);
        self.inside("ip", &["addr", "add", &format!("{}/64", address(2)), "dev", Self::INTERFACE, "nodad"]);
        address(2)
    }

    /// Returns a listener inside the namespace.
    pub fn listen(&self, address: SocketAddr) -> TcpListener {
        let namespace = File::open(self.path()).expect("the holder is running");
        let bind = || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).expect("we are root");
            TcpListener::bind(address).expect("the address is free")
        };
        // A socket stays in the namespace of the thread that has created it.
        std::thread::scope(|scope| scope.spawn(bind).join().unwrap())
    }

    /// Returns a command that runs inside the namespace.
    pub fn command(&self, program: &str, args: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command.args([&format!("--net={}", self.path()), "--", program]).args(args);
        command
    }

    /// Runs a program inside the namespace. Panics if it fails.
    #[track_caller]
    pub fn inside(&self, program: &str, args: &[&str]) {
        succeed(program, &mut self.command(program, args));
    }

    /// Drops all packets from and to this port of ours, as if its host had lost power.
    pub fn drop_port(&self, port: u16) {
        self.rules("-A", port);
    }

    /// Undoes [`Self::drop_port`].
    pub fn pass_port(&self, port: u16) {
        self.rules("-D", port);
    }

    /// Returns the local port and kernel state of each TCP connection from the namespace to this port of ours.
    pub fn connections(&self, port: u16) -> Vec<(u16, String)> {
        let table =
            std::fs::read_to_string(format!("/proc/{}/net/tcp", self.holder.pid())).expect("the holder is running");
        let number = |address: &str| u16::from_str_radix(address.rsplit(':').next().unwrap_or_default(), 16);
        let rows = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
        rows.filter(|row| row.len() > 3 && number(row[2]) == Ok(port))
            .filter_map(|row| Some((number(row[1]).ok()?, row[3].to_owned())))
            .collect()
    }

    /// Returns the script that runs a command in the namespace. It needs [`Self::env`].
    pub(super) fn program() -> PathBuf {
        crate::repository().join("scripts/fixtures/in-network")
    }

    pub(super) fn env(&self, program: &Path) -> [(String, String); 2] {
        let program = program.to_str().expect("the path is UTF-8").to_owned();
        [("NETWORK_OF".to_owned(), self.holder.pid().to_string()), ("PROGRAM".to_owned(), program)]
    }

    fn rules(&self, what: &str, port: u16) {
        let port = port.to_string();
        self.inside("iptables", &[what, "INPUT", "-p", "tcp", "--sport", &port, "-j", "DROP"]);
        self.inside("iptables", &[what, "OUTPUT", "-p", "tcp", "--dport", &port, "-j", "DROP"]);
    }

    /// Returns an address in 198.18.0.0/15, which is reserved for network benchmarks.
    fn address(&self, host: u32) -> String {
        let base = u32::from_be_bytes([198, 18, 0, 0]);
        std::net::Ipv4Addr::from(base + u32::from(self.number.number()) * 4 + host).to_string()
    }

    fn path(&self) -> String {
        format!("/proc/{}/ns/net", self.holder.pid())
    }

    fn link(&self) -> String {
        format!("rl{}", self.number.number())
    }

    #[track_caller]
    fn ip(&self, args: &[&str]) {
        succeed("ip", Command::new("ip").args(args));
    }
}

#[track_caller]
fn succeed(name: &str, command: &mut Command) {
    let command = std::mem::replace(command, Command::new(name));
    let output = run(name, command, TIMEOUT);
    assert_eq!(output.code, 0, "{name}: {}", output.stderr);
}
