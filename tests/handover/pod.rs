//! An app and its sidecar, as in a pod.

use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use test_support::{HttpConnection, Port, Process, Replica, ReplicaOptions, SOON, Servers, eventually};

use crate::programs::program;

pub const GO: &str = "server.go";
/// Node.js drops a half-closed connection and works on, which shows mistakes that Go hides.
pub const NODE_JS: &str = "server.mjs";

/// Returns a lock name for this test process, because replicas with one lock and identity share an instance lock.
pub fn lock() -> String {
    format!("job-{}", std::process::id())
}

/// The settings that the pods of a test share.
#[derive(Clone, Copy)]
pub struct Template {
    pub app: &'static str,
    /// The protocol of `--proxy`, or `None` for a sidecar without the proxy.
    pub protocol: Option<&'static str>,
    pub ttl: u64,
    pub grace: u64,
    pub args: &'static [&'static str],
}

impl Template {
    pub const DEFAULT: Self = Self { app: GO, protocol: Some("http"), ttl: 2000, grace: 500, args: &[] };

    /// Starts three Redis nodes, the leader `a` and the standby `b`.
    pub fn pair(self) -> (Servers, [Pod; 2]) {
        let nodes = Servers::start(3);
        let leader = self.start("a", &nodes.urls());
        leader.sidecar.wait_elected(1, SOON);
        let standby = self.start("b", &nodes.urls());
        standby.wait_for_holder(&leader);
        (nodes, [leader, standby])
    }

    /// Starts the app, and then its sidecar.
    pub fn start(self, identity: &str, nodes: &[String]) -> Pod {
        let (options, ports) = self.options(identity, nodes);
        let apps = vec![start_app(self.app, &ports.app)];
        Pod { sidecar: options.clone().start(), former_sidecars: Vec::new(), apps, options, ports, template: self }
    }

    /// Starts a process wrapper, whose child needs some time before it listens.
    pub fn start_wrapper(self, identity: &str, nodes: &[String]) -> Pod {
        let (options, ports) = self.options(identity, nodes);
        let (app, address) = (program(self.app), ports.app.address());
        let app = [app.get_program()].into_iter().chain(app.get_args()).map(|word| word.to_str().unwrap());
        let options = options.child(["sh", "-c", "sleep 0.2; exec \"$@\"", "sh"]).child(app).child([address.as_str()]);
        let sidecar = options.clone().start();
        Pod { sidecar, former_sidecars: Vec::new(), apps: Vec::new(), options, ports, template: self }
    }

    fn options(self, identity: &str, nodes: &[String]) -> (ReplicaOptions, Ports) {
        let ports = Ports { app: Port::claim(), proxy: Port::claim(), peer: Port::claim() };
        let mut options = ReplicaOptions::new(&lock(), identity, nodes)
            .port(&Arc::new(Port::claim()))
            .args(["--ttl", &format!("{}ms", self.ttl), "--grace", &format!("{}ms", self.grace)])
            .args(["--node-timeout", &format!("{}ms", (self.ttl / 10).min(400))])
            .args(self.args.iter().copied());
        if let Some(protocol) = self.protocol {
            let proxy = format!("{protocol}:{}={}", ports.proxy.address(), ports.app.address());
            options = options.args(["--proxy", &proxy, "--peer-address", &ports.peer.address()]);
        }
        (options, ports)
    }
}

struct Ports {
    app: Port,
    proxy: Port,
    peer: Port,
}

pub struct Pod {
    pub sidecar: Replica,
    pub former_sidecars: Vec<Replica>,
    /// All processes of the app so far. A process wrapper has none, because the app is its child.
    pub apps: Vec<Process>,
    pub template: Template,
    options: ReplicaOptions,
    ports: Ports,
}

impl Pod {
    /// Returns the address to which a Service sends connections.
    pub fn address(&self) -> String {
        if self.template.protocol.is_some() { self.ports.proxy.address() } else { self.ports.app.address() }
    }

    pub fn app(&self) -> &Process {
        self.apps.last().unwrap()
    }

    pub fn restart_app(&mut self) {
        self.apps.push(start_app(self.template.app, &self.ports.app));
    }

    pub fn restart_sidecar(&mut self) {
        self.former_sidecars.push(std::mem::replace(&mut self.sidecar, self.options.clone().start()));
    }

    pub fn wait_for_holder(&self, leader: &Self) {
        self.sidecar.wait_for_holder(&leader.sidecar, SOON);
    }

    #[track_caller]
    pub fn wait_until_held(&self, count: u8) {
        let is_held = || self.sidecar.metric("proxy_held_requests", &[]) >= f64::from(count);
        eventually("the proxy holds the requests", SOON, || is_held().then_some(()));
    }

    #[track_caller]
    pub fn command(&self, args: &[&str]) {
        let output = self.sidecar.command(args);
        assert_eq!(output.code, 0, "{args:?}: {output:?}");
    }

    /// Begins a step-down, after which this replica does not campaign.
    #[track_caller]
    pub fn resign(&self) {
        let count = self.sidecar.logged("stepping down").len();
        self.command(&["resign", "--for", "1h"]);
        self.sidecar.wait_for_message("stepping down", count + 1, SOON);
    }

    /// Runs the app container's `preStop` hook.
    pub fn wait_until_drained(&self) {
        let mut hook = HttpConnection::connect(&self.sidecar.address(), Duration::from_mins(1)).unwrap();
        assert_eq!(hook.get("/drained").unwrap().status, 200);
    }

    /// Terminates the pod as the kubelet does with the chart's hooks: both hooks start at once, the app gets SIGTERM
    /// after its own hook, and the sidecar after its hook and the app's exit.
    pub fn delete(&self) {
        let hook = self.sidecar.begin(&["drain", "--handover"]);
        self.wait_until_drained();
        self.app().signal(Signal::TERM);
        self.app().wait_exit(SOON);
        assert_eq!(hook.wait_exit(SOON), 0);
        self.sidecar.term();
        assert_eq!(self.sidecar.wait_exit(SOON), 0);
    }
}

fn start_app(file: &str, port: &Port) -> Process {
    let mut command = program(file);
    command.arg(port.address());
    let app = Process::start(file, command);
    eventually("the app listens", SOON, || TcpStream::connect(port.address()).ok());
    app
}
