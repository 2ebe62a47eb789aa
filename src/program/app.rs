//! The wiring of `run`: builds all parts, supervises them, and ends them in order.
//!
//! There are two threads with a runtime each, one for the election and its nodes, and one for HTTP and signals. A
//! scrape therefore cannot delay an extend, and `/livez` can see an election that hangs. The first part to end ends the
//! process.

use std::ffi::OsString;
use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal as Number;
use thiserror::Error;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tracing::{error, info, warn};

use crate::driver::ElectionError;
use crate::driver::requests::Requests;
use crate::driver::thread::{Election, ElectionConfig};
use crate::driver::watch::End;
use crate::metrics::Metrics;
use crate::program::app_ready::{self, AppReady};
use crate::program::cli::Environment;
use crate::program::config::{Config, Listen, Work};
use crate::program::exec::{
    CommandError, Inherited, Plan, Program, StopPlan, Suspension, Wrapper, end_on_panic, is_job, kill_group_at_once,
    unblock_signals,
};
use crate::program::exit::ExitCode;
use crate::program::http::{self, BindError, ControlAddress, Endpoints, Listener, Reporter};
use crate::program::kubernetes::{self, ConnectError, Publishing};
use crate::program::leadership_file::{self, LeadershipFile};
use crate::program::log::{self, LogSettings};
use crate::program::pod_end::PodEnd;
use crate::random;
use redleader_core::kind::Kind;
use redleader_core::name::Replica;
use redleader_core::request::Request;
use redleader_core::timing::{Short, Timing};

/// Open files besides those of HTTP clients: three connections and a few files for each node, runtimes, logs.
const OTHER_FILES: u64 = 256;

/// How long after its own time limits an election that hangs is given up.
const HANG_LIMIT: Duration = Duration::from_secs(2);

/// How long unfinished answers may take when HTTP ends.
const HTTP_SHUTDOWN_LIMIT: Duration = Duration::from_secs(1);

/// Why `run` failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RunError {
    /// An address cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The election cannot work with this configuration, or has failed.
    #[error("{}", with_flag(.0))]
    Election(Arc<ElectionError>),
    /// The Kubernetes API cannot be reached from here.
    #[error("--kube-*: {0}")]
    Kubernetes(#[from] ConnectError),
    /// The system refuses a thread, a runtime, a signal or a socket.
    #[error("cannot set up {0}: {1}")]
    System(&'static str, io::Error),
    /// The metrics cannot be registered.
    #[error("cannot register the metrics: {0}")]
    Metrics(#[from] prometheus::Error),
    /// CMD or a hook cannot run.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// A part of the process ended unexpectedly, or did not end when it was asked to.
    #[error("{0}")]
    Part(&'static str),
}

/// The election does not know how its nodes were named.
fn with_flag(error: &ElectionError) -> String {
    match error {
        ElectionError::Refused(why) => format!("no quorum can ever vote as configured (--redis): {why}"),
        ElectionError::System(_) | ElectionError::Lost(_) => error.to_string(),
    }
}

impl RunError {
    /// The exit code as a number.
    #[must_use]
    pub fn code(&self) -> u8 {
        self.exit_code().code()
    }

    fn exit_code(&self) -> ExitCode {
        match self {
            Self::Bind(_) | Self::Kubernetes(_) => ExitCode::Refused,
            Self::Election(why) if matches!(**why, ElectionError::Refused(_)) => ExitCode::Refused,
            Self::Command(why) => why.exit_code(),
            Self::Election(_) | Self::System(..) | Self::Metrics(_) | Self::Part(_) => ExitCode::Failed,
        }
    }
}

/// Runs a replica until SIGTERM or SIGINT, or until its work has ended and is not restarted. Returns the exit code.
///
/// # Errors
/// When an address cannot be bound, no quorum can ever vote with this configuration, or a part of the process fails.
pub fn run(config: Config) -> Result<u8, RunError> {
    let Config { lock, nodes, identity, kubernetes, app_ready, .. } = &config;
    let Config { rank, leadership_file, listen, control, timing, work, log, warnings, .. } = &config;
    let inherited = Inherited::read();
    unblock_signals().map_err(|why| RunError::System("signals", why))?;
    end_on_panic(kill_group_at_once);
    // Before the first campaign: a program that cannot run must not cost a leadership.
    let programs = Programs::find(work)?;
    for warning in warnings {
        warn!(%lock, reason = %warning, "configuration");
    }
    if let Err(why) = http::raise_open_files(OTHER_FILES) {
        warn!(reason = %why, "cannot raise the limit of open files: many HTTP clients could leave none for the election");
    }
    let listeners = Listeners::bind(*listen, control.as_ref())?;
    let replica = Replica { lock: lock.clone(), identity: identity.clone() };
    let names: Vec<String> = nodes.iter().map(|node| node.url.name()).collect();
    let metrics = Metrics::new(&replica, &names)?;
    metrics.set_rank(*rank);
    let rules = ElectionConfig {
        timing: timing.clone(),
        guarded: programs.is_any(),
        app_grace: app_ready.as_ref().map(|ready| ready.grace),
        rank: *rank,
        seed: random::number().map_err(|why| RunError::System("the election", why))?,
        explain: Kind::advice,
    };
    let (election, watch, requests) = Election::new(replica.clone(), nodes.clone(), rules, Arc::new(metrics.clone()))
        .map_err(|why| RunError::System("the election's thread", why))?;
    let reporter = Reporter::new(replica.clone()).map_err(|why| RunError::System("the status page", why))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|why| RunError::System("the endpoints", why))?;
    let inside = runtime.enter();
    let publish = |settings: &_| Publishing::start(settings, &replica, timing.ttl(), watch.clone(), &metrics);
    let publishing = kubernetes.as_ref().map(publish).transpose()?;
    let routing = publishing.as_ref().and_then(Publishing::routing);
    let endpoints =
        Endpoints { watch, metrics: metrics.clone(), reporter, ttl: timing.ttl(), requests: requests.clone(), routing };
    // Before the election: if a signal ended the process at once, a key could be left on the nodes.
    let signals = Signals::listen(&inherited).map_err(|why| RunError::System("signals", why))?;
    let rest = shutdown_without_work(&config);
    let stop_plan = programs.is_any().then(|| StopPlan::new(timing, work.hook_timeout, rest));
    let ends_within = stop_plan.as_ref().map_or(rest, StopPlan::max_shutdown);
    let nodes = names.join(",");
    info!(%lock, %identity, %nodes, stops_within = %Short(ends_within), "started");
    let plan = stop_plan.map(|stop_plan| {
        let environment = environment(&replica, listeners.url.clone());
        programs.plan(work, stop_plan, environment, *log, inherited)
    });
    let limit = shutdown_limit(timing, plan.as_ref());
    let work = plan.map(|plan| {
        info!(%lock, ladder = %plan.stop_plan, "work is guarded");
        Wrapper::new(plan, endpoints.watch.clone(), requests.clone())
    });
    let work = work.transpose().map_err(|why| RunError::System("the wrapper", why))?;
    if is_job() && !inherited.ignores(Number::TSTP) {
        let suspension = Suspension::listen(endpoints.watch.clone(), requests.clone());
        let suspension = suspension.map_err(|why| RunError::System("Ctrl-Z", why))?;
        tokio::spawn(suspend(suspension, timing.node_timeout() * 2, ends_within));
    }
    let reporting = Reporting::start(publishing, app_ready.clone(), leadership_file.clone(), &endpoints);
    drop(inside);
    election.start(None);
    let parts = Parts { work, reporting, listeners, endpoints, requests };
    let ended = runtime.block_on(supervise(parts, signals, limit));
    // After a fault, the child must not outlive this process.
    kill_group_at_once();
    // Does not wait for a thread that hangs in the look-up of a host name.
    runtime.shutdown_background();
    ended
}

/// How long an orderly shutdown may take before the process exits without it.
fn shutdown_limit(timing: &Timing, plan: Option<&Plan>) -> Duration {
    let hook = plan.map_or(Duration::ZERO, |plan| plan.stop_plan.hook_timeout());
    timing.stop_timeout() + timing.handover_delay() + hook + timing.ttl() + timing.node_timeout() * 2 + HANG_LIMIT
}

/// The longest time from the end of the work to the exit: for the release, the publishers, HTTP and the log.
fn shutdown_without_work(config: &Config) -> Duration {
    let if_any = |is_any: bool, wait| if is_any { wait } else { Duration::ZERO };
    config.timing.node_timeout() * 2
        + if_any(config.kubernetes.is_some(), kubernetes::FINAL_PUBLISH_LIMIT)
        + if_any(config.leadership_file.is_some(), leadership_file::REMOVAL_LIMIT)
        + HTTP_SHUTDOWN_LIMIT
        + log::FLUSH_LIMIT
}

async fn suspend(suspension: Suspension, release: Duration, limit: Duration) {
    if let Err(why) = suspension.run(release, limit).await {
        error!(reason = %why, "cannot suspend: Ctrl-Z is ignored from here on");
    }
}

/// The environment of the programs, without the token, which is new in each leadership.
fn environment(replica: &Replica, url: Option<String>) -> Environment {
    let mut environment = Environment::without_ours();
    environment.set("REDLEADER_LOCK", replica.lock.as_str());
    environment.set("REDLEADER_IDENTITY", replica.identity.as_str());
    if let Some(url) = url {
        environment.set("REDLEADER_URL", url);
    }
    environment
}

/// The programs that run while this replica leads.
struct Programs {
    child: Option<Program>,
    on_elected: Option<Program>,
    on_stepped_down: Option<Program>,
}

impl Programs {
    fn find(work: &Work) -> Result<Self, CommandError> {
        let find = |what, words: &[OsString]| match words {
            [] => Ok(None),
            words => Program::find(what, words, work.search_path.as_deref()).map(Some),
        };
        Ok(Self {
            child: find("CMD", &work.command)?,
            on_elected: find("--on-elected", &work.on_elected)?,
            on_stepped_down: find("--on-stepped-down", &work.on_stepped_down)?,
        })
    }

    const fn is_any(&self) -> bool {
        self.child.is_some() || self.on_elected.is_some() || self.on_stepped_down.is_some()
    }

    fn plan(
        self,
        work: &Work,
        stop_plan: StopPlan,
        environment: Environment,
        log: LogSettings,
        inherited: Inherited,
    ) -> Plan {
        Plan {
            child: self.child,
            on_elected: self.on_elected,
            on_stepped_down: self.on_stepped_down,
            stop_plan,
            on_exit: work.on_exit,
            on_lost: work.on_lost,
            once: work.once,
            stop_signal: work.stop_signal,
            environment,
            log_level: log.level,
            is_log_json: log.is_json(),
            inherited,
        }
    }
}

/// The signals that ask the process to stop; `None`: the signal was ignored when the process started, and stays
/// ignored.
struct Signals {
    terminate: Option<Signal>,
    interrupt: Option<Signal>,
}

impl Signals {
    /// From here on these signals are handled here. Must be called inside a tokio runtime.
    fn listen(inherited: &Inherited) -> io::Result<Self> {
        let listen = |number: Number| {
            let is_handled = !inherited.ignores(number);
            is_handled.then(|| signal(SignalKind::from_raw(number.as_raw()))).transpose()
        };
        let signals = Self { terminate: listen(Number::TERM)?, interrupt: listen(Number::INT)? };
        if signals.terminate.is_none() {
            let reason = "it was already ignored when this process started, as after `trap '' TERM`";
            warn!(reason, "SIGTERM is ignored: only `resign` and SIGKILL end a leadership");
        }
        Ok(signals)
    }

    /// Waits until the process is asked to stop, and returns the signal's name.
    async fn received(&mut self) -> &'static str {
        tokio::select! {
            () = arrival(self.terminate.as_mut()) => "SIGTERM",
            () = arrival(self.interrupt.as_mut()) => "SIGINT",
        }
    }
}

async fn arrival(signal: Option<&mut Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => pending().await,
    }
}

/// The parts that run until the process ends.
struct Parts {
    work: Option<Wrapper>,
    reporting: Reporting,
    listeners: Listeners,
    endpoints: Endpoints,
    requests: Requests,
}

/// Supervises all parts, and ends them in order: the work, the election, and at last the parts that report on it.
async fn supervise(parts: Parts, mut signals: Signals, limit: Duration) -> Result<u8, RunError> {
    let Parts { work, reporting, listeners, endpoints, requests } = parts;
    let (stop, stopped) = watch::channel(false);
    let mut serving = listeners.serve(&endpoints, &stopped);
    let mut code = work.is_none().then_some(ExitCode::Success.code());
    let pod_end = work.is_none().then(|| PodEnd::watch(endpoints.watch.clone()));
    let mut work = std::pin::pin!(finish(work));
    let watch = endpoints.watch.clone();
    let reason = tokio::select! {
        ended = watch.ended() => return Err(unexpected_end(ended)),
        Some(ended) = serving.join_next() => {
            let why = ended.map_or_else(io::Error::other, |ended| ended.err().unwrap_or_else(|| io::Error::other("ended")));
            return Err(RunError::System("HTTP", why));
        }
        ended = &mut work, if code.is_none() => {
            code = Some(ended?);
            "the work has ended"
        }
        signal = signals.received() => signal,
    };
    info!(reason, "stopping");
    if let Some(pod_end) = pod_end {
        pod_end.outlive_app().await.map_err(|why| RunError::System("a timer", why))?;
    }
    let election = async {
        // An error means that the election has ended, which is returned below.
        let _ = requests.send(Request::Shutdown).await;
        watch.ended().await
    };
    let work = async {
        match code {
            Some(code) => Ok(code),
            None => work.await,
        }
    };
    let ended = tokio::time::timeout(limit, async { tokio::join!(election, work) }).await;
    // The lock is released by now, so that this delays only the exit.
    reporting.finish().await;
    // The endpoints end last, so that clients can see the end of the leadership.
    let _ = stop.send(true);
    while serving.join_next().await.is_some() {}
    match ended {
        Ok((Ok(()), code)) => code,
        Ok((ended, _)) => Err(unexpected_end(ended)),
        Err(_) => Err(RunError::Part("the election or its work did not stop in time")),
    }
}

async fn finish(work: Option<Wrapper>) -> Result<u8, RunError> {
    match work {
        Some(work) => work.run().await.map_err(|why| RunError::System("the wrapper", why)),
        None => Ok(ExitCode::Success.code()),
    }
}

/// The error for an election that ended without being asked to.
fn unexpected_end(ended: End) -> RunError {
    ended.map_or_else(RunError::Election, |()| RunError::Part("the election ended unexpectedly"))
}

/// The app's health check, and the parts that report leadership. None of them can end or block the process.
struct Reporting {
    publishing: Option<Publishing>,
    file: Option<LeadershipFile>,
}

impl Reporting {
    /// Must be called inside a tokio runtime.
    fn start(
        publishing: Option<Publishing>,
        app_ready: Option<AppReady>,
        leadership_file: Option<PathBuf>,
        endpoints: &Endpoints,
    ) -> Self {
        if let Some(app_ready) = app_ready {
            let pod = publishing.as_ref().map(Publishing::own_pod).unwrap_or_default();
            tokio::spawn(app_ready::watch(app_ready, endpoints.requests.clone(), endpoints.watch.clone(), pod));
        }
        let Endpoints { watch, metrics, reporter, .. } = endpoints;
        let file =
            leadership_file.map(|path| LeadershipFile::start(path, watch.clone(), reporter.clone(), metrics.clone()));
        Self { publishing, file }
    }

    /// Reports the end of leadership, with a time limit.
    async fn finish(self) {
        if let Some(publishing) = self.publishing {
            publishing.finish().await;
        }
        if let Some(file) = self.file {
            file.finish().await;
        }
    }
}

/// The listening sockets.
struct Listeners {
    public: Option<Listener>,
    control: Option<Listener>,
    /// The URL of `--listen` for processes on this machine.
    url: Option<String>,
}

impl Listeners {
    fn bind(listen: Listen, control: Option<&ControlAddress>) -> Result<Self, BindError> {
        let public = match listen {
            Listen::Off => None,
            Listen::At(address) => Some(http::bind_tcp(address)?),
            Listen::Everywhere(port) => Some(http::bind_everywhere(port)?),
        };
        let address = public.as_ref().and_then(Listener::local_addr).map(|mut address| {
            // One socket for both families answers on either loopback address.
            let is_ipv4 = address.is_ipv4() || matches!(listen, Listen::Everywhere(_));
            if address.ip().is_unspecified() {
                address.set_ip(if is_ipv4 { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
            }
            address
        });
        let control = control.map(http::bind_control).transpose()?;
        Ok(Self { public, control, url: address.map(|address| format!("http://{address}")) })
    }

    fn serve(self, endpoints: &Endpoints, stopped: &watch::Receiver<bool>) -> tokio::task::JoinSet<io::Result<()>> {
        let mut serving = tokio::task::JoinSet::new();
        let until = |mut stopped: watch::Receiver<bool>| async move {
            // The sender is dropped only when the process ends.
            let _ = stopped.wait_for(|stopped| *stopped).await;
        };
        if let Some(listener) = self.public {
            serving.spawn(http::serve(listener, http::public(endpoints.clone()), until(stopped.clone())));
        }
        if let Some(listener) = self.control {
            serving.spawn(http::serve(listener, http::control(endpoints.clone()), until(stopped.clone())));
        }
        serving
    }
}
