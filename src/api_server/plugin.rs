//! Runs a kubeconfig's credential plugin on a thread of its own, so that no request and no signal handler waits for it.
//!
//! The last credential stays in use until the plugin delivers another, even after its expiry or a 401, because only the
//! server knows whether it still works.

mod command;
mod error;
mod output;
mod schedule;

use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak, mpsc};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{debug, info, warn};

pub(super) use self::command::PluginCommand;
pub use self::command::kill_plugins;
pub(super) use self::error::PluginError;
use self::output::Output;
pub(super) use self::output::{Format, is_current_version};
use self::schedule::Schedule;
use super::credential::Credential;
use crate::clock::{self, wall_clock};
use crate::util::backoff::sleep;

/// The plugins of this process. Clients with the same command share one.
static PLUGINS: Mutex<Vec<Weak<Plugin>>> = Mutex::new(Vec::new());

/// Returns true if a loaded kubeconfig has a credential plugin.
pub fn has_plugins() -> bool {
    PLUGINS.lock().unwrap_or_else(PoisonError::into_inner).iter().any(|plugin| plugin.strong_count() > 0)
}

/// A credential plugin. Dropping it ends its thread, and kills a run in progress.
pub(super) struct Plugin {
    command: PluginCommand,
    state: watch::Sender<State>,
    /// The handle that keeps the thread running, or the reason why the first run could not be started.
    thread: OnceLock<Result<watch::Sender<()>, PluginError>>,
}

#[derive(Default)]
struct State {
    credential: Option<Arc<Credential>>,
    /// The error of the last run, if it failed.
    error: Option<PluginError>,
    /// The reason why kubectl would reject the plugin's output.
    warning: Option<String>,
    is_running: bool,
    /// The number of finished runs.
    runs: u64,
    schedule: Schedule,
}

impl Plugin {
    /// Returns the process's plugin for `command`, without starting it.
    pub(super) fn shared(command: PluginCommand) -> Arc<Self> {
        let mut plugins = PLUGINS.lock().unwrap_or_else(PoisonError::into_inner);
        plugins.retain(|plugin| plugin.strong_count() > 0);
        plugins.iter().filter_map(Weak::upgrade).find(|plugin| plugin.command == command).unwrap_or_else(|| {
            let plugin = Arc::new(Self { command, state: watch::Sender::default(), thread: OnceLock::new() });
            plugins.push(Arc::downgrade(&plugin));
            plugin
        })
    }

    /// Starts the first run, unless that has already happened.
    ///
    /// # Errors
    /// Fails if the command cannot be executed.
    pub(super) fn start(&self) -> Result<(), PluginError> {
        self.thread.get_or_init(|| self.spawn_thread()).as_ref().map(drop).map_err(PluginError::clone)
    }

    /// Returns the latest credential. Waits up to `limit` for the first run.
    ///
    /// # Errors
    /// Fails if the plugin has never delivered a credential.
    pub(super) async fn credential(&self, limit: Duration) -> Result<Arc<Credential>, PluginError> {
        self.start()?;
        self.wait_for(limit, |state| state.runs > 0).await;
        let credential = self.state.borrow().credential.clone();
        credential.ok_or_else(|| self.problem().unwrap_or_else(|| self.command.still_running()))
    }

    /// Notes that the server has accepted `credential`.
    pub(super) fn accepted(&self, credential: &Arc<Credential>) {
        self.state.send_if_modified(|state| state.is_current(credential) && state.schedule.accepted());
    }

    /// Asks for a replacement of `credential`, and waits up to `limit` for a run that begins at once or has begun.
    pub(super) async fn rejected(&self, credential: &Arc<Credential>, limit: Duration) {
        let now = clock::now();
        let mut awaited_run = 0;
        self.state.send_if_modified(|state| {
            if !state.is_current(credential) {
                return false;
            }
            state.schedule.rejected(now);
            if state.is_running || state.schedule.next_run().is_some_and(|at| at <= now) {
                awaited_run = state.runs + 1;
            }
            true
        });
        self.wait_for(limit, |state| state.runs >= awaited_run).await;
    }

    /// Returns the reason why there is no newer credential, if the plugin has failed or is running.
    pub(super) fn problem(&self) -> Option<PluginError> {
        let state = self.state.borrow();
        state.error.clone().or_else(|| state.is_running.then(|| self.command.still_running()))
    }

    pub(super) fn has_failed(&self) -> bool {
        self.start().is_err() || self.state.borrow().error.is_some()
    }

    pub(super) fn warning(&self) -> Option<String> {
        self.state.borrow().warning.clone()
    }

    async fn wait_for(&self, limit: Duration, condition: impl Fn(&State) -> bool) {
        // After a timeout, the caller uses whatever the state has.
        let _ = timeout(limit, async { self.state.subscribe().wait_for(condition).await.map(drop) }).await;
    }

    fn spawn_thread(&self) -> Result<watch::Sender<()>, PluginError> {
        let (keep_running, mut stopped) = watch::channel(());
        let (report_start, started) = mpsc::channel();
        let runner = Runner { command: self.command.clone(), state: self.state.clone() };
        let run = move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime.block_on(async {
                tokio::select! {
                    () = runner.run(report_start) => {}
                    _ = stopped.changed() => {}
                }
            }),
            Err(err) => drop(report_start.send(Err(runner.command.cannot_start(err)))),
        };

        let thread = std::thread::Builder::new().name("credentials".to_owned()).spawn(run);
        thread.map_err(|err| self.command.cannot_start(err))?;
        started.recv().expect("the thread reports its first run")?;
        Ok(keep_running)
    }
}

impl State {
    fn is_current(&self, credential: &Arc<Credential>) -> bool {
        self.credential.as_ref().is_some_and(|current| Arc::ptr_eq(current, credential))
    }
}

/// The part of a plugin that its thread owns.
struct Runner {
    command: PluginCommand,
    state: watch::Sender<State>,
}

impl Runner {
    /// Runs the command whenever that is due. Returns only if the first run cannot be started.
    async fn run(&self, report_start: mpsc::Sender<Result<(), PluginError>>) {
        let mut report_start = Some(report_start);
        loop {
            self.state.send_modify(|state| state.is_running = true);
            let began = clock::now();
            let spawned = self.command.spawn();
            if let Some(report) = report_start.take() {
                // The receiver waits for this message.
                let _ = report.send(spawned.as_ref().map(drop).map_err(PluginError::clone));
                if spawned.is_err() {
                    return;
                }
            }

            let result = async { self.command.finish(spawned?).await }.await;
            self.record(result, clock::now().since(began));
            self.wait_until_due().await;
        }
    }

    fn record(&self, result: Result<Output, PluginError>, took: Duration) {
        let plugin = self.command.name();
        let now = clock::now();
        self.state.send_modify(|state| {
            state.is_running = false;
            state.runs += 1;

            match result {
                Ok(Output { credential, expires, warning }) => {
                    debug!(plugin, elapsed_ms = clock::millis(took), "credential plugin has run");
                    if state.error.take().is_some() {
                        info!(plugin, "credential plugin works again");
                    }
                    if state.warning.is_none()
                        && let Some(warning) = warning
                    {
                        let reason = state.warning.insert(format!("the credential plugin `{plugin}` {warning}"));
                        warn!(%reason, "configuration");
                    }

                    let lifetime = expires.map(|at| at.duration_since(wall_clock::now()).unwrap_or_default());
                    state.schedule.succeeded(now, took, lifetime);
                    state.credential = Some(Arc::new(credential));
                }
                Err(error) => {
                    if state.error.as_ref().is_none_or(|last| last.to_string() != error.to_string()) {
                        warn!(plugin, reason = %error, "credential plugin failed; retrying");
                    }
                    state.schedule.failed(now);
                    state.error = Some(error);
                }
            }
        });
    }

    async fn wait_until_due(&self) {
        let mut changes = self.state.subscribe();
        loop {
            let pause = changes.borrow_and_update().schedule.next_run().map(|at| at.since(clock::now()));
            tokio::select! {
                biased;
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => return,
                _ = changes.changed() => {}
            }
        }
    }
}
