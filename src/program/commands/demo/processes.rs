//! Starts and stops the demo's replicas, and its Redis nodes unless the user provided some.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::sync::watch;

use super::error::DemoError;
use super::logs::Log;
use super::ports::FreePorts;
use crate::backend::redis::node::{NodeSettings, Password, erase};
use crate::backend::redis::url::{NodeUrl, Secret};
use crate::program::cli::{self, Environment};
use crate::program::config::{DemoConfig, Target};
use crate::program::http::ControlAddress;
use redleader_core::name::LockName;
use redleader_core::reply::Token;

/// The smallest number of nodes that tolerates a failure.
const NODES: usize = 3;
/// The server binaries, in order of preference.
const SERVERS: [&str; 2] = ["redis-server", "valkey-server"];
/// The timeout for a process to exit. It allows for an overloaded host.
const END_LIMIT: Duration = Duration::from_secs(10);

/// All processes of the demo, identified by index. The demo's own Redis nodes come first.
pub(super) struct Processes {
    program: PathBuf,
    pub(super) target: Target,
    environment: Environment,
    all: Vec<Process>,
    /// The web server behind every proxy.
    app: SocketAddr,
    free_ports: FreePorts,
    /// The latest proxy port of each replica, by name.
    pub(super) proxy_ports: BTreeMap<String, u16>,
    /// `None` if the user provided the Redis nodes.
    server: Option<Server>,
    /// One flag per Redis node, true if it responded at startup. Empty until the demo may have written keys.
    pub(super) answered: Vec<bool>,
}

struct Process {
    name: String,
    child: Child,
    log: watch::Receiver<Log>,
    may_end: bool,
}

/// The start of a leadership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Election {
    pub(super) process: usize,
    pub(super) name: String,
    pub(super) token: Token,
    /// The time of the election, in milliseconds of boot time.
    pub(super) at_ms: u64,
}

/// The settings for starting the demo's own Redis nodes.
struct Server {
    program: &'static str,
    version: String,
    password: Secret,
    ports: Vec<u16>,
}

impl Processes {
    /// Chooses a random lock name. No process is started yet.
    pub(super) fn new(config: &DemoConfig) -> Result<Self, DemoError> {
        let lock = format!("redleader-demo-{}", &random_hex()?[..8]);
        let lock = LockName::parse(&lock).expect("the generated name is valid");
        Ok(Self {
            program: std::env::current_exe().map_err(DemoError::io("cannot find this binary"))?,
            target: Target::new(lock, config.nodes.clone(), None, &config.timing),
            environment: config.environment.clone(),
            all: Vec::new(),
            app: super::load::start_app().map_err(DemoError::io("cannot start a web server"))?,
            free_ports: FreePorts::new().map_err(DemoError::io("cannot get random numbers"))?,
            proxy_ports: BTreeMap::new(),
            server: None,
            answered: Vec::new(),
        })
    }

    pub(super) fn log(&self, process: usize) -> Log {
        self.all[process].log.borrow().clone()
    }

    /// Returns all elections so far, in chronological order.
    pub(super) fn elections(&self) -> Vec<Election> {
        let mut elections = Vec::new();
        for (process, Process { name, log, .. }) in self.all.iter().enumerate() {
            let election = |&(token, at_ms): &_| Election { process, name: name.clone(), token, at_ms };
            elections.extend(log.borrow().elected.iter().map(election));
        }
        elections.sort_by_key(|election| election.at_ms);
        elections
    }

    /// Fails if a process has exited unexpectedly.
    pub(super) fn check(&self) -> Result<(), DemoError> {
        let ended = self.all.iter().find(|process| process.log.borrow().has_ended && !process.may_end);
        let Some(Process { name, log, .. }) = ended else { return Ok(()) };
        let last = log.borrow().last_line.clone().unwrap_or_else(|| "none".to_owned());
        Err(DemoError(format!("{name} exited unexpectedly; its last output: {last}")))
    }

    /// Returns true if another program has taken a port between its choice and its use.
    pub(super) fn has_lost_a_port(&self) -> bool {
        self.all.iter().any(|process| process.log.borrow().is_port_taken)
    }

    /// Returns true if the demo started the Redis nodes itself.
    pub(super) fn has_own_nodes(&self) -> bool {
        self.server.is_some()
    }

    /// Starts the Redis nodes, unless the user provided some. Returns the server's name and version.
    pub(super) async fn start_nodes(&mut self) -> Result<Option<String>, DemoError> {
        if !self.target.nodes.is_empty() {
            return Ok(None);
        }

        let server = Server::find(&mut self.free_ports).await?;
        let name = format!("{} {}", server.program, server.version);

        let urls: Vec<String> = server.ports.iter().map(|port| format!("redis://127.0.0.1:{port}")).collect();
        let settings = |url: &String| {
            let url = NodeUrl::parse(url).expect("the generated URL is valid");
            let password = Password::Value(server.password.clone());
            NodeSettings { password, ..NodeSettings::new(url) }
        };
        let nodes = urls.iter().map(settings).collect();
        self.target = Target::new(self.target.lock.clone(), nodes, None, &self.target.timing);

        self.environment.set("REDLEADER_REDIS", urls.join(","));
        self.environment.set("REDLEADER_REDIS_PASSWORD", server.password.expose());
        self.server = Some(server);

        for node in 0..NODES {
            self.start_node(node).await?;
        }
        Ok(Some(name))
    }

    /// Starts a `redleader run` process. The Redis settings are passed in its environment, which other users cannot
    /// read.
    pub(super) fn start_replica(&mut self, name: &str) -> Result<usize, DemoError> {
        let process = self.all.len();
        let ttl = format!("{}ms", self.target.timing.ttl().as_millis());
        let mut command = self.command(&self.program);
        command.args([
            "run",
            "--lock",
            self.target.lock.as_str(),
            "--identity",
            name,
            "--ttl",
            &ttl,
            "--listen",
            "off",
        ]);
        command.args(["--log-level", "info", "--log-format", "json", "--control", &self.control(process).to_string()]);

        let ports = self.free_ports.take(2).map_err(DemoError::io("cannot find free ports for a proxy"))?;
        command.arg(format!("--proxy=http:127.0.0.1:{}={}", ports[0], self.app));
        command.arg(format!("--peer-address=127.0.0.1:{}", ports[1]));
        // The demo has no load balancer that would have to notice a shutdown.
        command.arg("--routing-delay=0s");
        self.proxy_ports.insert(name.to_owned(), ports[0]);

        self.environment.apply(command.as_std_mut());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(DemoError::io(format!("cannot start replica {name}")))?;
        let log = Log::follow(child.stderr.take().expect("stderr is a pipe"));
        self.all.push(Process { name: name.to_owned(), child, log, may_end: false });
        Ok(process)
    }

    /// Returns the control address of a replica.
    pub(super) fn control(&self, replica: usize) -> ControlAddress {
        ControlAddress::Abstract(format!("{}-{replica}", self.target.lock))
    }

    /// Sends SIGTERM, and waits until the process has exited with 0.
    pub(super) async fn stop(&mut self, process: usize) -> Result<(), DemoError> {
        match self.signal(process, Signal::TERM).await? {
            status if status.success() => Ok(()),
            status => {
                Err(DemoError(format!("{} was stopped with SIGTERM, but ended with {status}", self.all[process].name)))
            }
        }
    }

    /// Sends SIGKILL, and waits until the process has exited.
    pub(super) async fn kill(&mut self, process: usize) -> Result<(), DemoError> {
        self.signal(process, Signal::KILL).await.map(drop)
    }

    async fn signal(&mut self, process: usize, signal: Signal) -> Result<ExitStatus, DemoError> {
        let Process { name, child, may_end, .. } = &mut self.all[process];
        *may_end = true;
        // A process that has been reaped has no PID.
        if let Some(pid) = child.id().and_then(|pid| Pid::from_raw(pid.cast_signed())) {
            kill_process(pid, signal).map_err(|error| DemoError(format!("cannot stop {name}: {error}")))?;
        }
        match tokio::time::timeout(END_LIMIT, child.wait()).await {
            Ok(ended) => ended.map_err(DemoError::io("cannot wait for a process")),
            Err(_) => Err(DemoError::timeout(&format!("{name} exits"), END_LIMIT)),
        }
    }

    /// Kills all processes, and deletes the demo's keys from the user's Redis nodes.
    pub(super) async fn end(&mut self) -> Result<(), DemoError> {
        let mut ended = Ok(());
        // Use reverse order, so that the replicas are killed before the initial Redis nodes.
        for process in (0..self.all.len()).rev() {
            ended = ended.and(self.kill(process).await);
        }
        if self.has_own_nodes() {
            return ended;
        }

        for (node, &answered) in self.target.nodes.iter().zip(&self.answered) {
            let what = format!("the key {} may still exist on {}", self.target.lock.state_key(), node.url.name());
            let erased = erase(node, &self.target.lock).await;
            // A node that never responded has none of the demo's keys.
            if answered {
                ended = ended.and(erased.map_err(io::Error::other).map_err(DemoError::io(what)));
            }
        }
        ended
    }

    /// Starts one of the demo's own Redis nodes, with no data.
    pub(super) async fn start_node(&mut self, node: usize) -> Result<(), DemoError> {
        let server = self.server.as_ref().expect("a server was found before the first node");
        let port = server.ports[node];
        let name = format!("{} on port {port}", server.program);
        let failed = || DemoError::io(format!("cannot start {name}"));

        let mut command = self.command(server.program);
        // Redis 8 exits if `LANG` names a locale that is not installed, as is common over SSH.
        command.env("LC_ALL", "C");
        command.arg("-").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().map_err(failed())?;

        // Pass the config on stdin, to keep the password out of arguments and files. With this config the server writes
        // no files.
        let settings = format!(
            "bind 127.0.0.1\nport {port}\nrequirepass {}\nsave \"\"\nappendonly no\ndir /\ndaemonize no\n",
            server.password.expose()
        );
        let mut input = child.stdin.take().expect("stdin is a pipe");
        input.write_all(settings.as_bytes()).await.map_err(failed())?;
        drop(input);

        let log = Log::follow(child.stdout.take().expect("stdout is a pipe"));
        self.all.push(Process { name, child, log, may_end: false });
        Ok(())
    }

    /// Builds a command that dies with this process. It gets its own process group, so that Ctrl-C reaches only this
    /// process, which then stops the others in order.
    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(cli::DIE_WITH_PARENT).arg(std::process::id().to_string()).arg(program);
        command.process_group(0).kill_on_drop(true);
        command
    }
}

impl Server {
    async fn find(free_ports: &mut FreePorts) -> Result<Self, DemoError> {
        for program in SERVERS {
            let version = Command::new(program).arg("--version").kill_on_drop(true).output();
            match tokio::time::timeout(END_LIMIT, version).await {
                Ok(Ok(output)) => {
                    let text = String::from_utf8_lossy(&output.stdout);
                    let version = text.split_whitespace().find_map(|word| word.strip_prefix("v="));
                    let version = version.unwrap_or("(unknown version)").to_owned();
                    let ports = free_ports
                        .take(NODES)
                        .map_err(DemoError::io("cannot find free ports for three Redis nodes"))?;
                    return Ok(Self { program, version, password: Secret::new(random_hex()?), ports });
                }
                Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => {}
                Ok(Err(error)) => return Err(DemoError::io(format!("cannot run {program}"))(error)),
                Err(_) => return Err(DemoError::timeout(&format!("{program} --version exits"), END_LIMIT)),
            }
        }

        let advice = "install one (apt-get install redis-server, dnf install valkey), or use running Redis nodes \
                      with --redis";
        Err(DemoError(format!("neither redis-server nor valkey-server is on the PATH: {advice}")))
    }
}

fn random_hex() -> Result<String, DemoError> {
    let bytes = crate::util::random::bytes::<16>().map_err(DemoError::io("cannot get random numbers"))?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}
