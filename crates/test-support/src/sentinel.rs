//! A real Redis Sentinel that monitors one primary.

use std::process::Command;

use super::ports::Port;
use super::process::Process;
use super::resp::{Client, Value};
use super::server::{SERVER_LOCALE, Server};
use super::temp::TempDir;
use super::wait::{BRIEF, LONG, eventually, wait_until};

/// The name under which the Sentinel knows the primary and its Redis replicas.
const GROUP: &str = "group";

/// A Sentinel with a quorum of one. Killed on drop.
#[derive(Debug)]
pub struct Sentinel {
    _process: Process,
    _directory: TempDir,
    port: Port,
}

impl Sentinel {
    /// Starts a Sentinel, and waits until it has connected to a Redis replica of `primary`. That Redis replica must be
    /// attached already, because Sentinel looks for new ones only every 10 s.
    pub fn start(primary: &Server) -> Self {
        let directory = TempDir::new();
        let port = Port::claim();
        let listen = format!("bind 127.0.0.1\nport {}\n", port.number());
        let monitor = format!("sentinel monitor {GROUP} 127.0.0.1 {} 1\n", primary.port());

        let mut command = Command::new("redis-server");
        command.envs(SERVER_LOCALE).arg(directory.write("sentinel.conf", &(listen + &monitor))).arg("--sentinel");
        let sentinel = Self { _process: Process::start("sentinel", command), _directory: directory, port };

        wait_until("the Sentinel knows a working Redis replica", LONG, || {
            let replicas = sentinel.ask("REPLICAS");
            replicas.list().iter().flat_map(Value::list).any(|field| field.text() == "ok")
        });
        sentinel
    }

    /// Promotes a Redis replica while the primary keeps running, and returns the address that the Sentinel announces.
    pub fn fail_over(&self) -> String {
        let before = self.primary();
        wait_until("the Sentinel begins a failover", LONG, || !self.ask("FAILOVER").is_error());
        eventually("the Sentinel announces another primary", LONG, || Some(self.primary()).filter(|now| *now != before))
    }

    fn primary(&self) -> String {
        self.ask("GET-MASTER-ADDR-BY-NAME").list().iter().map(Value::text).collect::<Vec<_>>().join(":")
    }

    fn ask(&self, subcommand: &str) -> Value {
        let mut client = eventually("the Sentinel listens", LONG, || Client::tcp(&self.port.address(), BRIEF).ok());
        client.call(&["SENTINEL", subcommand, GROUP]).expect("the Sentinel answers")
    }
}
